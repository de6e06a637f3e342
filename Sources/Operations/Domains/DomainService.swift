// DomainService.swift - lists, shows and checks the domains that have DKIM keys.
//
// Takes     the table of domains, the keys in the nodes' files, and answers of the DNS.
// Gives     documents; rows that have learned what the DNS has.
// Never     changes a row because a lookup has failed.
// See       DomainService+Changes, DomainChecks; Docs/Internals/Domains.md.

package import AdminAPI
import Cluster
package import DKIM
import Logging
import MailQueue
import NIOCore
package import Networking
import OpenSSL
import Primitives
import Settings
import Synchronization
import Tables

/// One per node; used from any thread.
package final class DomainService: Sendable {
    /// By selector.
    typealias Answers = [String: Result<[String], DNSFailure>]

    enum Limit {
        /// How long a request waits for the DNS.
        static let patience = Duration.seconds(5)
    }

    private struct Parts {
        let resolver: Resolver
        let files: any KeyFileSource  // existential: the signer lives in Delivery
        let checks: Task<Void, Never>
    }

    let node: NodeAccess
    private let parts = Mutex<Parts?>(nil)

    init(_ node: NodeAccess) { self.node = node }

    /// Call once, before requests are served.
    package func start(resolver: Resolver, files: some KeyFileSource) {
        self.parts.withLock {
            $0 = Parts(
                resolver: resolver, files: files,
                checks: Task { await DomainChecks(self).run() })
        }
    }

    package func stop() { self.parts.withLock { $0?.checks.cancel() } }

    func fileKeys() async -> FileKeys {
        await self.node.updateSigner()
        return await self.parts.withLock { $0?.files }?.fileKeys() ?? FileKeys()
    }

    /// This node's key files as they are now.
    func readFiles(_ pattern: KeyPattern) async -> KeyFiles {
        let source = self.parts.withLock { $0?.files }
        let found = Mutex(KeyFiles())
        await BlockingWork.run {
            var files = source?.scannedFiles() ?? KeyFiles()
            files.scan(pattern)
            found.withLock { $0 = files }
        }
        return found.withLock { $0 }
    }

    /// In lower case and A-labels, without a final dot.
    static func name(_ text: String) throws(APIError) -> String {
        guard let name = KeyName(domain: text, selector: "s")?.domain,
            name.split(separator: ".").last?.allSatisfy(\.isNumber) == false
        else {
            let shown = String(text.prefix(300)).debugDescription
            throw .invalid("\(shown) is not a domain like example.com")
        }
        return name
    }

    // MARK: Reading.

    package func list(_ query: DomainQuery) async throws -> DomainsDocument {
        let (files, limit) = (await self.fileKeys(), query.limit ?? DomainQuery.usualLimit)
        let (stored, view) = try await self.node.readLastKnown { queue, now in
            (StoredKeys(queue.tables), queue.tables.view(of: SigningDomain.table, at: now))
        }
        var (names, end): ([String], String?)
        if let domain = query.domain {
            (names, end) = ([try Self.name(domain)], nil)
        } else {
            let page = view.page(
                prefix: RowKey(""), after: query.after.map { SigningDomain.key($0) }, limit: limit)
            let kept = page.rows.compactMap { stored.domains[$0.key]?.name }
            end = page.next == nil ? nil : kept.last
            names = Set(kept + files.domains).sorted()
        }
        names.removeAll { name in
            let isListed = files[name].contains { !$0.isAdopted || query.includesAdopted == true }
            return name <= query.after ?? "" || name > end ?? name
                || !(isListed || stored[name] != nil)
        }
        var answer = DomainsDocument()
        answer.domains = names.prefix(limit).map {
            self.document(stored[$0] ?? SigningDomain($0), files: files[$0])
        }
        answer.next = names.count > limit ? answer.domains.last?.domain : end
        return answer
    }

    package func show(_ text: String) async throws -> DomainDocument {
        let name = try Self.name(text)
        _ = await self.node.catchUpBriefly()
        let files = await self.fileKeys()[name]
        let stored = try await self.node.readLastKnown { queue, _ in StoredKeys(queue.tables)[name]
        }
        guard stored != nil || files.contains(where: { !$0.isAdopted }) else {
            throw APIError.noSuchDomain(name)
        }
        let (row, answers) = await self.check(
            stored ?? SigningDomain(name), also: files.map(\.key.name.selector),
            patience: Limit.patience)
        return self.document(row, files: files, answers)
    }

    // MARK: The DNS.

    /// Looks up a domain's records and stores what is new, which may end a rotation.
    ///
    /// - Returns: the row as it is stored afterwards.
    func check(
        _ row: SigningDomain, also others: [String] = [], patience: Duration
    ) async -> (SigningDomain, Answers) {
        let overdue = row.retired.filter { $0.deleteAfter <= SystemClock.wallTime() }
        let selectors = Set(row.keys.map(\.selector) + overdue.map(\.selector) + others)
        let answers = await self.lookUp(selectors, of: row.name, patience: patience)
        do {
            return (try await self.store(answers, in: row.key) ?? row, answers)
        } catch {
            self.node.logger.info(
                "a domain's check is not stored; it will be repeated",
                metadata: ["domain": "\(row.name)", "why": "\(error)"])
            return (row, answers)
        }
    }

    private func lookUp(_ selectors: Set<String>, of domain: String, patience: Duration) async
        -> Answers
    {
        let names = selectors.compactMap { KeyName(domain: domain, selector: $0) }
        guard let resolver = self.parts.withLock({ $0?.resolver }), !names.isEmpty else {
            return [:]
        }
        let (stream, sink) = AsyncStream<Answers.Element>.makeStream()
        let timer = self.node.loop.scheduleTask(in: TimeAmount(patience)) { sink.finish() }
        defer { timer.cancel() }
        for name in names {
            resolver.texts(name.recordName, on: self.node.loop) { sink.yield((name.selector, $0)) }
        }
        var answers = Answers()
        for await (selector, answer) in stream.prefix(names.count) { answers[selector] = answer }
        return answers
    }

    private func store(_ answers: Answers, in key: RowKey) async throws(NodeError) -> SigningDomain?
    {
        guard let found = try await self.node.tables.row(SigningDomain.self, key) else {
            return nil
        }
        var row = found.row
        let texts = answers.compactMapValues { if case .success(let all) = $0 { all } else { nil } }
        row.learn(texts, at: SystemClock.wallTime())
        guard row != found.row else { return row }
        var batch = TableBatch()
        batch.put(row, if: .version(found.version))
        let facts = [
            "domain": row.name, "selectors": row.keys.map(\.selector).joined(separator: " "),
        ]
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
        } else if found.row.isVerified, !row.isVerified {
            self.node.logger.warning(
                "a DKIM record fits no more; run posthouse domain show", metadata: metadata)
        }
        return row
    }
}

extension APIError {
    static func noSuchDomain(_ name: String) -> Self {
        Self(.noSuchDomain, "\(name) has no DKIM key of its own; run posthouse domain add \(name)")
    }
}
