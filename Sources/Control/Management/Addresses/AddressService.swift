// AddressService.swift - finds what is kept about one address.
//
// Rule      showing and erasing use the same searches, so what is shown is what gets erased.
// See       AddressSearch, AddressErasure; Docs/Guides/PersonalData.md.

package import Cluster
package import Directories
import History
import MailQueue
import Networking
import Primitives
import QueueModel
import SMTP
import Synchronization
import Tables
package import Tenants

package final class AddressService: Sendable {
    let node: NodeAccess
    let accounts: ClusterAccounts
    let history: HistoryService
    let reports: ReportService
    let search: AddressSearch
    /// The requests that this node works on, by their log indexes.
    let running = Mutex<[UInt64: ErasureRun]>([:])
    /// Each platform or account has one request at a time.
    let turns = KeyedLock()

    package init(
        _ node: NodeAccess, accounts: ClusterAccounts, history: HistoryService,
        reports: ReportService
    ) {
        self.node = node
        self.accounts = accounts
        self.history = history
        self.reports = reports
        self.search = AddressSearch(node, history: history)
        self.servePeers()
        self.serveHistorySearches()
    }

    /// The newest first.
    func events(of person: Person, limit: Int) async throws -> [Event] {
        guard self.node.history != nil else { return [] }
        var found: [Event] = []
        for part in try await self.history.askUnerased({ $0.parts }) where found.count < limit {
            found += try await self.history.askUnerased { store throws(HistoryFault) in
                try store.events(of: person, in: part, limit: limit)
            }
        }
        return Array(found.prefix(limit))
    }

    func hasEvents(_ person: Person) async throws -> Bool {
        guard !person.address.isEmpty else { return false }
        return try await !self.events(of: person, limit: 1).isEmpty
    }

    /// Such as `pat+news@` for `pat@`, as far as one search of the history finds them, and what
    /// `joe@localhost` was completed to. They need not be the same person's.
    func addresses(similarTo person: Person) async throws -> [String] {
        guard self.node.history != nil, let at = person.address.lastIndex(of: "@") else {
            return []
        }
        let user = person.address[..<at].prefix { $0 != "+" }.lowercased()
        let domain = person.address[at...].lowercased()
        var found: Set<String> = []
        var filter = EventFilter()
        if let scope = person.scope { filter.confine(to: scope) }
        let search = MailSearch(SearchText(user + "+*"), filter, limit: 500)
        for row in try await self.history.run(search, for: person.scope?.owner).rows
        where person.covers(mailOf: row.message.account) {
            guard let event = person.isConfined ? row.shown(to: row.message.account) : row else {
                continue
            }
            let names = [event.address, event.original, event.sender].map { $0.lowercased() }
            found.formUnion(names.filter { $0.hasPrefix(user + "+") && $0.hasSuffix(domain) })
        }
        let local: LocalAddresses? = self.history.local
        let forms = [
            user + domain, local?.recipient(person.address), local?.sender(person.address),
        ]
        for case let form? in forms where !person.has(form) {
            if try await self.hasEvents(self.scoped(Person(form, account: person.account))) {
                found.insert(form)
            }
        }
        return found.filter { !person.has($0) }.sorted()
    }

    /// The names under which each owner of rows in `table` may have the person.
    func names(of person: Person, in table: Table) async throws -> [(owner: String, name: String)] {
        // A long list needs thousands of these lookups, and its client waits only for progress.
        ErasureRun.count(1)
        return try await self.node.read { queue, _ in
            var names: [(owner: String, name: String)] = []
            for owner in table.share == nil ? [""] : queue.records.tables.owners(in: table)
            where person.covers(account: owner) {
                names += queue.records.storedNames(of: person.address, account: owner).map {
                    (owner, $0)
                }
            }
            return names
        }
    }

    func operatorsEntries(for person: Person) async throws -> [Versioned<Suppression>] {
        try await self.entries(Suppression.self, for: person) { $0 }
    }

    func accountsEntries(for person: Person) async throws -> [Versioned<AccountSuppression>] {
        try await self.entries(AccountSuppression.self, for: person) { $0.entry }
    }

    private func entries<Row: TableRow>(
        _ type: Row.Type, for person: Person, entry: (Row) -> Suppression
    ) async throws -> [Versioned<Row>] {
        var found: [Versioned<Row>] = []
        for (owner, name) in try await self.names(of: person, in: Row.table) {
            // Release 0.3.0 folded only ASCII, so its spellings share only their start.
            let start = RowKey(bytes: Array(Suppression.key(name).bytes.prefix { $0 < 0x80 }))
            let prefix = Row.table.share == nil ? start : RowKey(owner) + start
            let rows = try await self.node.tables.rows(type, prefix: prefix) {
                entry($0).address == name || person.has(entry($0).address)
            }
            for row in rows where !found.contains(row) { found.append(row) }
        }
        return found
    }

    func rules(for people: People) async throws -> [String] {
        guard !people.isConfined else { return [] }
        return try await self.node.read { $0.records.standingRules(at: $1) }.filter { row in
            let filter = row.rule.filter
            let tagged = filter[.tag]?.split(separator: "=", maxSplits: 1).last.map { String($0) }
            let texts = [filter.from, filter.to, filter[.user], tagged].map { $0 ?? "" }
            return filter.account.map(people.covers(account:)) != false
                && !people.indexes(of: texts).isEmpty
        }.map { "\($0.id)" }
    }

    /// An erasure only names these tables. The next load would bring an erased row back, and a
    /// missing row would change where mail goes.
    func lookupTables(naming people: People) async throws -> [String] {
        guard people.account == nil else { return [] }
        let pages = try await self.node.readRows(LookupPage.self)
        return await BlockingWork.run {
            var names: [String] = []
            for page in pages.all()
            where names.last != page.name && !people.mentioned(in: page.bytes).isEmpty {
                names.append(page.name)
            }
            return names
        }
    }

    /// - Returns: each report with the people whom it names.
    func keptReports(about people: People) async throws
        -> [(report: ReportForReview, people: [Int])]
    {
        var found: [(report: ReportForReview, people: [Int])] = []
        for report in try await self.reports.reportsForReview()
        where people.covers(account: report.pool) {
            let content = try await self.node.tables.row(ReportForReviewContent.self, report.key)
            // A customer cannot read a report's text, which may name the operator's addresses.
            let text: [UInt8] = people.isConfined ? [] : content?.row.bytes ?? []
            let named =
                people.indexes(of: [report.recipient, report.sender]) + people.mentioned(in: text)
            if !named.isEmpty { found.append((report, named)) }
        }
        return found
    }

    func auditRows(about person: Person, limit: Int) async throws -> [Versioned<AuditRow>] {
        guard !person.isConfined else { return [] }
        let key = await self.node.addressKeys(of: AddressKeys.cluster).first
        let token = key?.token(of: person.address)
        let people = People([person])
        return try await self.node.tables.rows(AuditRow.self, limit: limit) { row in
            let owner = row.facts.first { $0.name == "account" || $0.name == AuditRow.accountFact }
            return person.covers(account: owner?.value ?? "")
                && row.facts.contains { fact in
                    token.map { fact.value.utf8.firstRange(of: $0.utf8) != nil } == true
                        || !people.mentioned(in: Array(fact.value.utf8)).isEmpty
                }
        }
    }
}
