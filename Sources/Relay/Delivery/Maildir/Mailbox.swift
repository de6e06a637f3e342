// Mailbox.swift - a recipient's Maildir, and whether it exists.

import MailPolicy
import Networking
import SMTP
import Settings
import Synchronization

struct Mailbox: Sendable {
    /// Lookups that may wait for the file system. Further recipients are accepted unchecked.
    static let lookupsMax = 10_000
    private static let lookups = Atomic(0)

    let address: String
    private let root: String
    private let isCreated: Bool
    /// For the whole name, then for the name without its tag, as far as folders may have them.
    private let candidates: [[String]]

    /// Nil if the address is not routed to a Maildir.
    init?(_ address: String, from client: RouteClient = .stranger, _ routing: Routing) {
        var recipient = Recipient(address: address)
        if recipient.domain.isEmpty { recipient.address = routing.postmaster }
        guard let route = routing.table.route(for: recipient, from: client),
            let pattern = route.maildir
        else { return nil }
        self.isCreated = route.createsMailboxes
        self.address = recipient.address
        self.root = pattern.root
        let local = recipient.local.unicodeScalars
        let user = String(local.first == "\"" ? local.dropFirst().dropLast() : local)
        let tag = user.utf8.dropFirst().firstIndex(where: routing.tagDelimiters.utf8.contains)
        let users = [user] + (tag.map { [String(Substring(user.utf8[..<$0]))] } ?? [])
        self.candidates = users.compactMap {
            pattern.folders(user: $0.lowercased(), domain: recipient.domain.lowercased())
        }
    }

    /// Blocks.
    func path() throws(MaildirError) -> String {
        if self.isCreated, let folders = self.candidates.last {
            return try MaildirFile.createMailbox(root: self.root, folders: folders)
        }
        for folders in self.candidates {
            do {
                return try MaildirFile.mailbox(root: self.root, folders: folders)
            } catch {
                guard error == .noMailbox else { throw error }
            }
        }
        throw .noMailbox
    }

    /// Not cached, so that a new mailbox receives mail at once.
    func probe() async -> ProbeAnswer {
        if self.isCreated && !self.candidates.isEmpty { return .valid }
        defer { Self.lookups.subtract(1, ordering: .relaxed) }
        guard Self.lookups.add(1, ordering: .relaxed).newValue <= Self.lookupsMax else {
            return .unknown
        }
        do {
            _ = try await MaildirThreads.finders.run { try self.path() }
            return .valid
        } catch MaildirError.noMailbox {
            return .invalid(MaildirError.noMailbox.reply)
        } catch {
            return .unknown  // the delivery attempt reports the cause
        }
    }
}

extension MaildirError {
    var reply: Reply {
        if self == .noMailbox { return Reply(550, EnhancedCode(5, 1, 1), self.text) }
        if self.isFull { return Reply(452, EnhancedCode(4, 3, 1), self.text) }
        return Reply(451, EnhancedCode(4, 3, 0), self.text)
    }
}
