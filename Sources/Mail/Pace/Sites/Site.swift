// Site.swift - recipient domains that share their limits.
//
// See       Docs/Guides/Throttling.md#throttling.

package import Settings

/// Limits are for each source address, over all nodes.
package struct Site: Equatable, Sendable {
    package struct Limit: Equatable, Sendable {
        package var start: Int
        package var most: Int

        package init(start: Int, most: Int) {
            self.start = start
            self.most = most
        }
    }

    package struct RateLimit: Equatable, Sendable {
        package var start: Settings.Rate
        /// Stated by the operator: never exceeded.
        package var isCeiling: Bool

        package init(start: Settings.Rate, isCeiling: Bool) {
            self.start = start
            self.isCeiling = isCeiling
        }
    }

    package var name: String
    /// Built in, or in the settings.
    package var isNamed: Bool
    package var connections: Limit
    package var rate: RateLimit?
    /// Nil: that of the route, or of `[delivery]`.
    package var messagesPerConnection: Int?

    package init(
        name: String, isNamed: Bool, connections: Limit, rate: RateLimit? = nil,
        messagesPerConnection: Int? = nil
    ) {
        self.name = name
        self.isNamed = isNamed
        self.connections = connections
        self.rate = rate
        self.messagesPerConnection = messagesPerConnection
    }
}
