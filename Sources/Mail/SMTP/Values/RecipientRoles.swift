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

extension Envelope {
    /// Keeps the fact small. For later targets, the ORCPT stands for the alias.
    package static let hiddenAliasesBytesMax = 2048

    /// By recipient, the alias that it stands for, if its ORCPT is the client's and names another
    /// address. Format: a line `FIRST COUNT ADDRESS` for each run of recipients.
    package var hiddenAliases: [Int: String] {
        get {
            guard let bytes = self.facts[bytes: .hiddenAliases] else { return [:] }
            var aliases: [Int: String] = [:]
            for line in bytes.split(separator: 0x0A) {
                let words = line.split(separator: 0x20, maxSplits: 2).map {
                    String(decoding: $0, as: UTF8.self)
                }
                guard words.count == 3, let first = UInt16(words[0]), let count = UInt16(words[1])
                else { continue }
                for offset in 0..<Int(count) { aliases[Int(first) + offset] = words[2] }
            }
            return aliases
        }
        set {
            var bytes: [UInt8] = []
            for first in newValue.keys.sorted() {
                guard let alias = newValue[first], newValue[first - 1] != alias else { continue }
                var count = 1
                while newValue[first + count] == alias { count += 1 }
                let line = "\(first) \(count) \(alias)\n".utf8
                if bytes.count + line.count <= Self.hiddenAliasesBytesMax { bytes += line }
            }
            self.facts[bytes: .hiddenAliases] = bytes.isEmpty ? nil : bytes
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
