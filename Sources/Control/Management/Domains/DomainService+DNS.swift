// DomainService+DNS.swift - checks a domain's records, and stores what is new.
//
// Never     changes a row because a lookup has failed.
// See       DomainChecks; Docs/Internals/Secrets.md#dkim.

import Cluster
import DKIM
import Logging
import NIOCore
import Networking
import QueueModel
import Tables

extension DomainService {
    /// Looks up a domain's records and stores what is new, which may end a rotation.
    ///
    /// - Returns: the row as it is stored afterwards.
    func check(
        _ row: SigningDomain, also others: [String] = [], asksDMARC: Bool = true,
        timeout: Duration
    ) async -> (SigningDomain, Answers) {
        let overdue = row.retired.filter { $0.deleteAfter <= SystemClock.wallTime() }
        let selectors = Set(row.keys.map(\.selector) + overdue.map(\.selector) + others)
        let keys = selectors.compactMap { KeyName(domain: row.name, selector: $0) }
        let policies = asksDMARC && !row.account.isEmpty ? DMARCLookup.names(for: [row.name]) : []
        async let returnRecord = self.checkReturnRecord(of: row, timeout: timeout)
        let found = await self.lookUp(keys.map(\.recordName) + policies, timeout: timeout)
        var answers = Answers()
        for key in keys { answers[key.selector] = found[key.recordName] }
        let dmarc = DMARCLookup(author: row.name, answers: found.compactMapValues(Self.texts))
            .presence
        do {
            let stored = try await self.store(answers, dmarc, await returnRecord, in: row.key)
            return (stored ?? row, answers)
        } catch {
            self.node.logger.info(
                "a domain's check is not stored; it will be repeated",
                metadata: ["domain": "\(row.name)", "why": "\(error)"])
            return (row, answers)
        }
    }

    private static func texts(_ answer: Answers.Value) -> [String]? {
        if case .success(let texts) = answer { texts } else { nil }
    }

    /// The answers that came in time, by name.
    private func lookUp(_ names: [String], timeout: Duration) async -> Answers {
        guard let resolver, !names.isEmpty else { return [:] }
        let (stream, sink) = AsyncStream<Answers.Element>.makeStream()
        let timer = self.node.loop.scheduleTask(in: TimeAmount(timeout)) { sink.finish() }
        defer { timer.cancel() }
        for name in names {
            resolver.texts(name, on: self.node.loop) { sink.yield((name, $0)) }
        }
        var answers = Answers()
        for await (name, answer) in stream.prefix(names.count) { answers[name] = answer }
        return answers
    }

    private func store(
        _ answers: Answers, _ dmarc: SigningDomain.Record, _ returnRecord: SigningDomain.Record,
        in key: RowKey
    ) async throws(NodeError) -> SigningDomain? {
        guard let found = try await self.node.tables.row(SigningDomain.self, key) else {
            return nil
        }
        var row = found.row
        let hasFiles = await !self.stored().keysFromFiles(in: row).isEmpty
        row.learn(
            answers.compactMapValues(Self.texts), hasFiles: hasFiles, at: SystemClock.wallTime())
        if dmarc != .unknown { row.dmarc = dmarc }
        if returnRecord != .unknown { row.returnRecord = returnRecord }
        guard row != found.row else { return row }
        let batch = TableBatch(replacing: found, with: row)
        var facts = [
            "domain": row.name, "selectors": row.keys.map(\.selector).joined(separator: " "),
        ]
        if !row.account.isEmpty { facts["account"] = row.account }
        let metadata = facts.mapValues(Logger.MetadataValue.string)
        let isSwitch = row.keys.count < found.row.keys.count
        let audit = self.node.auditRow(
            action: "switchKey", summary: "DKIM key switched", facts: facts)
        let tables = self.node.tables
        let result =
            isSwitch ? try await tables.change(batch, audit: audit) : try await tables.change(batch)
        guard case .applied = result else {
            // Another check or an operator was faster.
            return try await self.node.tables.row(SigningDomain.self, key)?.row
        }
        if isSwitch {
            self.node.logger.notice("DKIM key switched", metadata: metadata)
        } else if row.isVerified, !found.row.isVerified {
            self.node.logger.notice("a domain is verified", metadata: metadata)
        } else if found.row.endOfGrace != nil, !row.isVerified {
            self.node.logger.warning("a domain is not verified any more", metadata: metadata)
        } else if found.row.isVerified, found.row.endOfGrace == nil,
            !row.isVerified || row.endOfGrace != nil
        {
            self.node.logger.warning(
                "a DKIM record fits no more; run posthouse domain show", metadata: metadata)
        }
        // The account's next message may reach any node.
        if !row.account.isEmpty && row.isVerified && !found.row.isVerified
            || row.returnRecord == .fits && found.row.returnRecord != .fits
        {
            await self.node.waitUntilPeersApply()
        }
        return row
    }
}
