// LocalAddresses.swift - qualifies machine-local addresses such as `root` and `cron@localhost`.
//
// Takes     addresses of clients that may relay, and of programs on this machine.
// Gives     senders that can receive replies, and routable recipients.
// Standard  RFC 5321 §2.3.5 (no local names in SMTP), §4.5.1 (postmaster); RFC 6409 §8.1 (a
//           submission server may complete addresses); RFC 6761 §6.3 (localhost).
//
//   sender     root, root@localhost  →  root@<the domain of the settings>
//   recipient  the same if a route has that domain, or if it is not the relay's own name: MX
//              else  root  →  the postmaster's, as the relay has no other mailbox

import Primitives

package struct LocalAddresses: Sendable {
    private let hostname: String
    /// The public domain that qualifies local addresses.
    package let domain: String
    /// Domains named by routes, except `*`. They are never treated as machine-local.
    private let routed: DomainPatterns
    /// Mail for `domain` is routable.
    private let hasWay: Bool

    /// - Parameters:
    ///   - domain: completes addresses without one; "": `hostname`.
    ///   - routes: the domains of all routes.
    package init(hostname: String, domain: String, routes: [String]) {
        self.hostname = hostname.lowercased()
        self.domain = domain.isEmpty ? self.hostname : domain
        self.routed = DomainPatterns(routes.filter { $0 != "*" })
        self.hasWay = self.domain != self.hostname || self.routed.contain(self.domain[...])
    }

    /// Returns the sender, qualified if it is local.
    package func sender(_ address: String) -> String {
        if address.isEmpty { return "" }
        let sender = Recipient(address: address)
        return self.isLocal(sender.domain) ? "\(sender.local)@\(self.domain)" : address
    }

    /// The recipient as it is queued. An address without a domain goes to the postmaster.
    package func recipient(_ address: String) -> String {
        let recipient = Recipient(address: address)
        guard self.isLocal(recipient.domain) else { return self.postmaster(address) }
        let local = String(recipient.local)
        if Recipient(address: local).isPostmaster { return local }
        // A local part with a quoted `@` needs a domain, or part of it would be read as one.
        let canStandAlone = !local.utf8.contains(UInt8(ascii: "@"))
        return self.hasWay || !canStandAlone ? "\(local)@\(self.domain)" : local
    }

    /// Shortens `postmaster@<hostname>` to `postmaster`, unless a route matches the host name.
    package func postmaster(_ address: String) -> String {
        let recipient = Recipient(address: address)
        guard self.isOwnPostmaster(recipient), !self.routed.contain(recipient.domain) else {
            return address
        }
        return String(recipient.local)
    }

    /// Whether this is `postmaster@<hostname>`, the operators' contact address (RFC 5321 §4.5.1).
    package func isOwnPostmaster(_ recipient: Recipient) -> Bool {
        recipient.domain == self.hostname
            && Recipient(address: String(recipient.local)).isPostmaster
    }

    /// Whether the domain is empty or a loopback name, and no route matches it.
    package func isLocal(_ domain: Substring) -> Bool {
        let isOwnName =
            switch domain.utf8.last {
            case nil: true
            case UInt8(ascii: "]"):
                DomainName.address(inLiteral: domain).map(Self.ownAddresses.contains) ?? false
            // The last characters of `ownNames`. Most other domains skip the lookup.
            case UInt8(ascii: "t"), UInt8(ascii: "n"), UInt8(ascii: "4"), UInt8(ascii: "6"):
                Self.ownNames.contains(domain) || domain.hasSuffix(".localhost")
            case _: false
            }
        return isOwnName && !self.routed.contain(domain)
    }

    /// A fast, case-insensitive pre-check of the domain at `start`. It has no false negatives.
    static func mayBeLocal(_ address: UnsafeRawBufferPointer, from start: Int) -> Bool {
        let count = address.count - start
        if count <= 0 || address[start] == UInt8(ascii: "[") { return true }
        guard count >= Self.localhost.count else { return false }
        return Syntax.equals(address, from: start, Self.localhost)
            || Syntax.equals(address, from: address.count - Self.localhost.count, Self.localhost)
    }

    private static let localhost = Array("localhost".utf8)

    /// What hosts files give a machine's own names. Another loopback address means a chosen server.
    private static let ownAddresses = [
        IPAddress(v4: 0x7F00_0001), IPAddress(v4: 0x7F00_0101), IPAddress(v6: 0, 1),
    ]

    /// Loopback names commonly found in hosts files.
    private static let ownNames: Set<Substring> = [
        "localhost", "localhost.localdomain", "localhost4", "localhost4.localdomain4", "localhost6",
        "localhost6.localdomain6",
    ]
}
