// KeptListing.swift - lists the kept messages, the newest first.
//
// Order     the table has each node session's messages in that order, so a listing merges sessions.
// Format    a cursor has the last id that was looked at in each session, with dots between them.

import API
import Cluster
import HTTPServer
import History
import MailQueue
import Primitives
import QueueModel
import SMTP
import Tables

extension ContentService {
    private static let examinedMax = 10_000
    private static let pageRows = 128
    private static let listedRecipientsMax = 100

    /// What is left of one session's messages.
    private struct Run {
        let prefix: RowKey
        var rows: ArraySlice<KeptMessage> = []
        /// Its mail in the queue, which `posthouse dev` lists too. The newest is last.
        var queued: [KeptMessage] = []
        /// Where its next page begins; nil at its end.
        var after: RowKey?
        var first: ReadableMessage?
        var examined: QueueID?
    }

    private func queuedMail() async throws(NodeError) -> [KeptMessage] {
        let all = try await self.node.read { queue, _ in
            MailListing.list(QueueFilter(), limit: Self.examinedMax, in: queue).messages.compactMap
            {
                queue.unfinished($0.queueID)?.message
            }
        }
        return all.filter { $0.envelope.facts.has(.keepsContent) }.sorted { $0.id < $1.id }
    }

    /// - Parameter search: remembers what earlier calls with the same query have read.
    func list(
        _ query: KeptQuery, for call: Call, search: TextSearch = TextSearch()
    ) async throws -> KeptListDocument {
        guard call.rules.isDev || (query.filter.text == nil && query.wait == nil) else {
            throw APIError.invalid("text and wait are available only in posthouse dev")
        }
        let named = try call.account(named: query.filter.account)?.lowercased()
        let account = call.listedAccounts == nil ? named : nil
        let hasSubjects = await call.subjectAccess != .noMail
        if query.filter.subject != nil, !hasSubjects {
            throw APIError.needsReadKept("a search by subject")
        }
        let cursor = try (query.after ?? "").split(separator: ".").map { text in
            guard let id = QueueID(text: String(text)) else {
                throw APIError.invalid("after is not the next of a page")
            }
            return id
        }
        await self.node.readBarrierIfClustered()
        let now = try await self.node.read { _, now in now }
        // The queue comes first, so that mail which leaves it meanwhile is not missed.
        let queued = call.rules.isDev ? try await self.queuedMail() : []
        var runs = try await self.runs(after: cursor, with: queued)
        let local = self.messages.history.local
        let to = query.filter.to.map { WantedAddress($0, local) }
        let from = query.filter.from.map { WantedAddress($0, local) }
        let words = SubjectWords(query.filter.subject ?? "")
        var list = KeptListDocument()
        for _ in 0..<Self.examinedMax where list.messages.count < query.limit ?? 50 {
            let heads = runs.enumerated().compactMap { index, run in run.first.map { (index, $0) } }
            guard let (index, message) = heads.max(by: { $0.1.acceptedAt < $1.1.acceptedAt }) else {
                break
            }
            runs[index].examined = message.row.id
            try await self.advance(&runs[index])
            guard self.belongs(message, to: call), message.isTest || !call.reachesOnlyTestData,
                account == nil || account == message.account.name.lowercased(),
                now < self.end(of: message), case var mail = message.document,
                words.occur(in: mail.subject ?? ""),
                to?.isAmong(mail.to) != false,
                from?.isAmong([mail.from, mail.headerFrom ?? mail.from]) != false,
                try await search.finds(query.filter.text, in: message, of: self)
            else { continue }
            mail.to = Array(mail.to.prefix(Self.listedRecipientsMax))
            if !hasSubjects {
                mail.subject = nil
                mail.fromName = nil
            }
            list.messages.append(mail)
        }
        try call.checkKey()
        await call.auditSubjects(
            if: query.filter.subject != nil
                || list.messages.contains { $0.subject ?? $0.fromName != nil })
        if runs.contains(where: { $0.first != nil }) {
            list.next = runs.compactMap { $0.examined?.text }.joined(separator: ".")
        }
        return list
    }

    private func runs(after cursor: [QueueID], with queued: [KeptMessage]) async throws -> [Run] {
        var sessions = Set(queued.map(\.id.session))
        var after: RowKey?
        repeat {
            let page = try await self.node.tables.page(
                KeptMessage.self, after: after, limit: Self.pageRows)
            after = page.next
            guard let session = page.rows.first?.row.id.session else { continue }
            sessions.insert(session)
            after = KeptMessage.key(QueueID(session: session, sequence: 0))
        } while after != nil
        var runs: [Run] = []
        for session in sessions.sorted(by: { $0.raw > $1.raw }) {
            var run = Run(prefix: RowKey(number: ~session.raw))
            run.examined = cursor.first { $0.session == session }
            let end = run.examined ?? QueueID(session: session, sequence: .max)
            run.after = KeptMessage.key(end)
            run.queued = queued.filter { $0.id.session == session && $0.id < end }
            try await self.advance(&run, reading: 1)
            runs.append(run)
        }
        return runs
    }

    /// - Parameter limit: most sessions never get their turn, so they hold only one row.
    private func advance(_ run: inout Run, reading limit: Int = .max) async throws {
        while run.rows.isEmpty, let after = run.after {
            let page = try await self.node.tables.page(
                KeptMessage.self, prefix: run.prefix, after: after, limit: Self.pageRows)
            run.rows = page.rows.prefix(limit).map(\.row)[...]
            run.after = page.rows.count > limit ? run.rows.last?.key : page.next
        }
        let (kept, queued) = (run.rows.first?.id.sequence ?? 0, run.queued.last?.id.sequence ?? 0)
        if kept == queued { _ = run.queued.popLast() }
        run.first = (queued > kept ? run.queued.popLast() : run.rows.popFirst()).map {
            ReadableMessage($0)
        }
    }
}

/// An address or `@domain`. Unlike in a search, a `+tag` counts: tests tell their mail apart by it.
private struct WantedAddress {
    private let forms: [String]

    init(_ text: String, _ local: LocalAddresses?) {
        let address = QueueFilter.address(text, isSender: true) ?? text
        let completed = address.isEmpty ? [] : [local?.recipient(address), local?.sender(address)]
        self.forms = ([text, address] + completed.compactMap(\.self)).map(Suppression.folded)
    }

    func isAmong(_ addresses: [String]) -> Bool {
        addresses.lazy.map(Suppression.folded).contains { address in
            self.forms.contains { $0.hasPrefix("@") ? address.hasSuffix($0) : address == $0 }
        }
    }
}
