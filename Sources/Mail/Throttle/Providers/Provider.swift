// Provider.swift - recipient domains that share their limits.
//
// See       Docs/Guides/Throttling.md#throttling.

package import Settings

/// Limits are for each source address, over all nodes.
package struct Provider: Equatable, Sendable {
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
        /// This rate is stated by the operator or by the provider, and is never exceeded.
        package var ceiling: Settings.Rate?

        package init(start: Settings.Rate, isCeiling: Bool) {
            self.start = start
            self.ceiling = isCeiling ? start : nil
        }

        package var isCeiling: Bool { self.ceiling == self.start }

        /// Sets a ceiling if there is none. A lower start stays, so a limit never speeds mail up.
        mutating func limit(to rate: Settings.Rate) {
            guard self.ceiling == nil else { return }
            self.ceiling = rate
            if rate.per / rate.count >= self.start.per / self.start.count { self.start = rate }
        }
    }

    package var name: String
    /// Built in, or in the settings.
    package var isNamed: Bool
    package var connections: Limit
    package var rate: RateLimit?
    /// Nil: that of the route, or of `[delivery]`.
    package var messagesPerConnection: Int?
    /// Without a pool, the limits apply to the whole cluster. That holds for a smart host, and for
    /// a provider whose connections or rate the operator has limited.
    package var isShared = false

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
