// QueueGroup.swift - the name of a queue group: a next host, and what its route asks of the queue.
//
// A route can choose a pool and an expiry. The queue needs both, but `apply` must not read the
// routes, because the nodes' settings can differ. The name of a delivery's group is replicated, and
// the leader corrects it when the routes change. So the name carries these values as marks:
//
//     example.org;provider=outlook;pool=news;expire=86400
//
// A destination's row has the parsed value, and a lease hands it on. Code that has only a name,
// such as that of a provider, asks the functions of this file.
//
// Never     changes how a name is read, because `apply` depends on the result.
// Since     `FeatureLevel.groupMarks`. Below it, the queue ignores the marks.
// See       RouteTable; Docs/Internals/Delivery.md#routes.

import SMTP

package struct QueueGroup: Equatable, Sendable {
    /// How mail reaches its next host.
    private enum Transport {
        case smtp, url
        /// A mailbox, a route that refuses or discards, or the simulator.
        case local

        init(of name: String) {
            if !QueueGroup.isRoute(name) {
                self = .smtp
            } else if name.hasPrefix("https:") || name.hasPrefix("http:") {
                self = .url
            } else {
                let isLocal =
                    name.hasPrefix("maildir:") || name.hasPrefix("lmtp:")
                    || name.hasPrefix("refuse:route") || name.hasPrefix("discard:route")
                    || name == Simulation.destination
                self = isLocal ? .local : .smtp
            }
        }
    }

    private static let tlsOptionalMark = ";tls-required=no"

    /// A domain, or the name of a route's next host.
    package private(set) var host: String
    /// The provider for which the route was chosen, if the choice depended on it.
    package var provider: String?
    /// Replaces the pool of the mail's account.
    package var pool: String?
    /// Replaces `delivery.expire`.
    package var expireSeconds: UInt32?
    /// The mail has `TLS-Required: No`, so it must leave while a failed TLS policy suspends its
    /// domain. `name` leaves this mark out.
    package private(set) var isTLSOptional = false
    private let transport: Transport

    package init(host: String) {
        self.host = host
        self.transport = Transport(of: host)
    }

    /// Reads a name.
    package init(_ name: String) {
        self.init(host: name)
        guard Self.mayEndInMark(name) else { return }
        var rest = QueueGroup.ordinary(name)[...].utf8
        self.isTLSOptional = rest.count < name.utf8.count
        func take(_ mark: String) -> String? {
            // A sender chooses the text of an address literal, which must not pass for a mark.
            guard rest.last != UInt8(ascii: "]"), let start = rest.lastIndex(of: UInt8(ascii: ";")),
                rest[start...].starts(with: mark.utf8)
            else { return nil }
            defer { rest = rest[..<start] }
            return String(decoding: rest[start...].dropFirst(mark.utf8.count), as: UTF8.self)
        }
        self.expireSeconds = take(";expire=").flatMap { UInt32($0) }
        self.pool = take(";pool=")
        self.provider = take(";provider=")
        if rest.count < name.utf8.count { self.host = String(decoding: rest, as: UTF8.self) }
    }

    /// Most names have no mark, but those of next hosts often end in an option such as `;tls=may`.
    private static func mayEndInMark(_ name: String) -> Bool {
        var name = name
        return name.withUTF8 { bytes -> Bool in
            guard let start = bytes.lastIndex(of: UInt8(ascii: ";")) else { return false }
            let last = bytes[start...]
            return last.starts(with: ";p".utf8) || last.starts(with: ";expire=".utf8)
                || last.starts(with: ";tls-required=".utf8)
        }
    }

    /// The provider, unless its mark only says that no route names the mail's provider.
    package var namedProvider: String? {
        self.provider?.hasPrefix("~") == true ? nil : self.provider
    }

    package var name: String {
        var name = self.host
        if let provider { name += ";provider=\(provider)" }
        if let pool { name += ";pool=\(pool)" }
        if let expireSeconds { name += ";expire=\(expireSeconds)" }
        return name
    }

    /// Whether the next host gets its mail from a pool of source addresses.
    package var usesPools: Bool { self.transport == .smtp }

    /// - Parameter knowsURLs: false where `apply` must agree with release 0.4.0, which takes the
    ///   group of a URL for that of a smart host.
    package func usesPools(knowsURLs: Bool) -> Bool {
        self.usesPools || self.transport == .url && !knowsURLs
    }

    /// The host without any of its options.
    package var bareHost: String { String(self.host.prefix { $0 != ";" }) }

    package var hasHostOptions: Bool { self.host.utf8.contains(UInt8(ascii: ";")) }

    /// The `[[provider]]` that divides the mail of this next host.
    package var hostProvider: String? {
        self.hostProviderMark.map { String(self.host[$0.upperBound...]) }
    }

    package var hostWithoutProvider: Substring {
        self.host[..<(self.hostProviderMark?.lowerBound ?? self.host.endIndex)]
    }

    private var hostProviderMark: Range<String.Index>? {
        // The search for a substring is slow, and most hosts have no option.
        self.hasHostOptions ? self.host.firstRange(of: ";site=") : nil
    }

    /// A next hop contains a colon. Among domains, only an address literal can.
    package static func isHop(_ name: String) -> Bool {
        name.contains(":") && !name.hasPrefix("[")
    }

    /// Unlike `isHop`, this is true of an IPv6 address literal too.
    package static func isRoute(_ name: String) -> Bool { name.utf8.contains(UInt8(ascii: ":")) }

    /// Adds the mark of `isTLSOptional`, except to a route's group, to which no policy applies.
    package static func tlsOptional(_ name: String) -> String {
        Self.isRoute(name) ? name : name + Self.tlsOptionalMark
    }

    /// Undoes `tlsOptional`.
    package static func ordinary(_ name: String) -> String {
        name.hasSuffix(Self.tlsOptionalMark)
            ? String(name.dropLast(Self.tlsOptionalMark.count)) : name
    }
}
