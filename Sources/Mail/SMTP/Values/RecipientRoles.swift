// RecipientRoles.swift - which recipients of an account's message are the operator's doing.
//
// Format    two bits for each recipient, the first in the lowest. No bytes: all are the sender's.
// See       Docs/Internals/Access.md.

package import Primitives

package struct RecipientRoles: Hashable, Sendable {
    package enum Role: UInt8, Sendable {
        /// The sender has named it.
        case given = 0
        /// It stands for one that the sender has named, which is its ORCPT.
        case alias = 1
        /// A `[[copy]]` or a filter has added it.
        case copy = 2
    }

    package private(set) var bytes: [UInt8] = []

    package init(in facts: Facts<MessageFact>) { self.bytes = facts[bytes: .recipientRoles] ?? [] }

    package init(_ roles: [Role] = []) {
        guard let last = roles.lastIndex(where: { $0 != .given }) else { return }
        self.bytes = [UInt8](repeating: 0, count: last / 4 + 1)
        for index in 0...last { self.bytes[index / 4] |= roles[index].rawValue << (index % 4 * 2) }
    }

    package subscript(index: Int) -> Role { Self.role(at: index, in: self.bytes[...]) }

    package static func role(at index: Int, in bytes: ArraySlice<UInt8>) -> Role {
        guard index / 4 < bytes.count else { return .given }
        return Role(rawValue: bytes[bytes.startIndex + index / 4] >> (index % 4 * 2) & 3) ?? .copy
    }

    /// The address as the account sees it; nil if it does not see this recipient.
    package func address(at index: Int, queued: String, original: String?) -> String? {
        switch self[index] {
        case .given: queued
        case .alias: original
        case .copy: nil
        }
    }
}

extension Reply {
    /// It speaks of a mail system, a route or a login (RFC 3463 §3.4, §3.5; RFC 4954 §6).
    package var isAboutSystem: Bool {
        [3, 4].contains(self.enhanced?.subject) || (530...538).contains(self.code)
    }
}

extension Verdict {
    /// The reply as an account sees it. Only what concerns its own recipient keeps its words:
    /// others may name the operator's hosts and users, or another account's mail.
    ///
    /// - Parameter isOwn: it is the answer for this very address, which the sender has named.
    /// - Parameter isByMX: the recipient's own host has said it, which knows none of those.
    package func replyForAccount(isOwn: Bool, isByMX: Bool = false) -> Reply {
        let reply = self.reply
        if isOwn, isByMX || self.facts.has(.byMX) { return reply }
        let isLocalDeferral = self.kind == .deferred && self.remoteHost == nil
        if isOwn, !reply.isAboutSystem, !isLocalDeferral, reply.code / 100 != 2 { return reply }
        let text =
            switch self.kind {
            case .delivered, .relayed, .stored: "Accepted"
            case .deferred: "The message cannot be delivered now"
            case .failed: "The message cannot be delivered"
            }
        return Reply(reply.code, reply.enhanced, text)
    }
}
