// DemoOptions.swift - the demo's options and user requests.

package struct DemoOptions: Sendable {
    package static let nodesRange = 1...9
    /// Messages per second.
    package static let loadRange = 0...10_000

    package var nodes = 3
    /// Nil: a temporary one, removed at the end unless mail was lost.
    package var directory: String?
    /// The duration of the load; nil runs until the user stops it.
    package var seconds: Int?
    /// Messages per second.
    package var load = 100

    package init() {}
}

/// A user request during the demo.
package enum DemoRequest: Sendable {
    /// Shut down gracefully; if repeated, immediately.
    case end
    /// Restart the nodes that have exited.
    case restart
    case killLeader
    case killZone
    /// Make a node sick, or well again.
    case toggleSickness

    /// - Parameter keys: what was typed at once. Pasted text and arrow keys must kill nothing.
    init?(keys: [UInt8]) {
        let letters = Set(String(decoding: keys, as: UTF8.self).lowercased()).subtracting(["\n"])
        switch letters.count == 1 ? letters.first : nil {
        case "l": self = .killLeader
        case "z": self = .killZone
        case "s": self = .toggleSickness
        case "r": self = .restart
        case "q": self = .end
        case _: return nil
        }
    }
}
