// AddressMail.swift - finds one person's queued and kept mail, and the mail that was made of it.
//
// Gives     resends by the ids of their originals, and reports by their text.
// See       Docs/Internals/Storage.md#erasing-an-address.

import Cluster
import Directories
import History
import MailQueue
import NIOCore
import Networking
import Primitives
import SMTP
import Tables

extension AddressService {
    private static let reportSearchTime = Duration.seconds(3)
    /// A report names its recipients before it quotes the message.
    private static let reportBytesMax = 256 << 10
    private static let originalEventsMax = 20_000

    /// - Parameter limit: for the person's own mail.
    func queued(
        for person: Person, before index: UInt64 = .max, limit: Int = .max
    ) async throws -> PersonalQueue {
        var found = PersonalQueue()
        var cursor = QueueCursor()
        while !cursor.isDone, found.own.count < limit {
            let (some, next) = try await self.node.read { [cursor] queue, _ in
                var next = cursor
                let some = queue.mail(of: person, before: index, cursor: &next)
                return (some, next)
            }
            found.own += some.own.prefix(limit - found.own.count)
            found.resends += some.resends
            found.reports += some.reports
            cursor = next
        }
        return found
    }

    /// Resends to other recipients count too, since they have the same text. They come first in
    /// `ids`, since their originals lead to them.
    func kept(for person: Person, beside queued: PersonalQueue, limit: Int) async throws -> (
        ids: [QueueID], queuedResends: [PersonalMail]
    ) {
        var resends: [String: [QueueID]] = [:]
        let own = try await self.rows(KeptMessage.self, limit: limit) { row in
            let envelope = row.envelope
            if person.isParty(to: envelope) { return true }
            if let id = envelope.facts[text: .resendOf] { resends[id, default: []].append(row.id) }
            return false
        }.map(\.row.id)
        let keptResends = Set(resends.values.joined())
        for mail in queued.resends { resends[mail.resendOf ?? "", default: []].append(mail.id) }
        guard !resends.isEmpty else { return (own, []) }
        // A resend is kept for longer than its original.
        let former = try await self.events(of: person, limit: Self.originalEventsMax)
        var next = own + queued.own.map(\.id) + former.map(\.id)
        var copies: [QueueID] = []
        while !next.isEmpty {
            next = next.flatMap { resends.removeValue(forKey: $0.text) ?? [] }
            copies = next + copies
        }
        let all = Set(copies)
        return (
            Array((copies.filter(keptResends.contains) + own).prefix(limit)),
            queued.resends.filter { all.contains($0.id) }
        )
    }

    /// - Returns: those that name the person, and how many could not be read in time.
    func reports(naming person: Person, in queued: PersonalQueue) async -> (
        mail: [PersonalMail], unread: Int
    ) {
        // Only a report on a managed account's mail says whose it is.
        let isManaged = person.account.flatMap { self.accounts.row($0) } != nil
        let reports = queued.reports.filter { $0.account.map(person.covers) ?? !isManaged }
        let end = SystemClock.bootTime() + Self.reportSearchTime
        var found: [PersonalMail] = []
        var unread = reports.count
        for report in reports where SystemClock.bootTime() < end {
            do {
                if person.isMentioned(in: try await self.start(of: report.id)) {
                    found.append(report)
                }
            } catch {
                if await self.node.peek({ queue, _ in queue.contains(report.id) }) { continue }
            }
            unread -= 1
        }
        return (found, unread)
    }

    private func start(of id: QueueID) async throws -> [UInt8] {
        var pieces = BodyPieces(try await self.node.openBody(of: id), self.node)
        var text: [UInt8] = []
        while text.count < Self.reportBytesMax, let piece = try await pieces.next() {
            text += piece.readableBytesView
        }
        return text
    }
}
