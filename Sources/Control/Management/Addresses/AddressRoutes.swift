// AddressRoutes.swift - shows and erases what is kept about addresses.

import API
import Cluster
package import HTTPServer
import History
import Logging
import MailQueue
import Networking
import NodeAPI
import Primitives
import QueueModel
import SMTP
import Tables
import Tenants

extension RouteList<AddressService> {
    package static var addresses: Self {
        var routes = Self()
        routes.add(API.showAddress) { service, call, input in
            try await service.inTurn(of: call) {
                try await service.show(
                    service.people([input.query.address], of: input.query.account, call), call)
            }
        }
        routes.add(API.eraseAddress) { service, call, input in
            try await service.inTurn(of: call) { try await service.erase(input.body, call) }
        }
        return routes
    }
}

extension AddressService {
    /// How long a request waits for the end of its erasure, once the search has ended. For a client
    /// that follows the progress, this wait and the next begin again whenever the count rises.
    private static let erasureTimeout = Duration.seconds(10)
    /// How long a request waits in all. Clients often give up after a minute of silence.
    private static let answerTimeout = Duration.seconds(45)
    /// The hashes of so many addresses fit into one fact of an audit entry.
    private static let tokensPerFact = 100

    fileprivate func people(_ addresses: [String], of name: String?, _ call: Call) async throws
        -> People
    {
        await self.node.readBarrierIfClustered()
        let account = try await self.reach(of: call, naming: name)
        var people: [Person] = []
        for given in addresses {
            let pasted = Path.pastedAddress(given)
            let address = pasted ?? given
            if pasted == nil, call.isConfined { throw NodeError.badAddress(given) }
            // Mail to joe@localhost may be stored without a domain.
            if pasted == nil, try await !self.hasEvents(Person(address, account: nil)) {
                throw NodeError.badAddress(given)
            }
            guard !address.hasSuffix("erased.invalid") else {
                throw APIError.invalid("this name stands for an address that is erased already")
            }
            people.append(self.scoped(Person(address, account: account)))
        }
        return People(people)
    }

    /// - Parameter people: one person.
    fileprivate func show(_ people: People, _ call: Call) async throws -> AddressDocument {
        let limit = AddressDocument.itemsMax
        let person = people.all[0]
        var answer = AddressDocument()
        answer.address = person.address
        let customer = ErasingCustomer(text: person.account ?? "")
        answer.isErasing = await self.unfinishedRequests().contains {
            person.has($0.person.address) && customer?.hasAsked(for: $0.person.account) != false
        }
        let queued = try await self.search.queued(for: people, limit: limit)
        let survey = try await self.search.survey(
            people, beside: queued, AddressSearch.Extent(keptMax: limit, endsWhenFull: true))
        let found = survey.findings[0]
        let resends = survey.resends(of: found.ownIDs + found.replyToIDs)
        let reports = await self.reports(naming: people, in: queued, survey)
        answer.queued = AddressMessage.list(
            found.queued, byReplyTo: found.queuedByReplyTo, resends: resends.queued,
            reports: reports.exclusive + reports.shared)
        answer.unreadReports = reports.unread
        answer.kept = (resends.kept + found.kept + found.keptByReplyTo).prefix(limit).map(\.text)
        answer.replyTo = found.replyToIDs.count
        answer.unchecked = survey.unchecked
        answer.unchecked.nodes = people.shown(nodes: answer.unchecked.nodes)
        answer.unchecked.hasFormerAccounts = try await self.hasFormerAccounts(call)
        answer.similar = try await self.addresses(similarTo: person)
        answer.events = await self.history.documents(
            of: try await self.events(of: person, limit: limit), for: person.scope, call)
        if self.node.history != nil {
            let extent = try await self.history.historyExtent(
                since: nil, of: call.account ?? people.account)
            answer.gaps = extent.gaps.map { GapDocument($0, of: extent.cluster) }
        }
        answer.suppressions = try await self.stops(for: person)
        answer.rules = try await self.rules(for: people)
        answer.tables = try await self.lookupTables(naming: people)
        answer.reports = try await self.keptReports(about: people).map { found in
            var report = ReportDocument(found.report)
            if people.isConfined { report.client = nil }
            return report
        }
        answer.audit = try await self.auditRows(about: person, limit: limit).map { found in
            var change = AddressDocument.Change()
            change.time = found.row.time.rfc3339
            change.summary = found.row.summary
            return change
        }
        answer.isCut = [
            answer.queued.count, answer.kept.count, answer.events.count, answer.audit.count,
        ].contains(limit)
        return answer
    }

    private func stops(for person: Person) async throws -> [AddressDocument.Stop] {
        let start = await self.node.wallTime(of: .zero)
        var rows = try await self.operatorsEntries(for: person).map {
            AccountSuppression(
                $0.row, account: "", scope: .allMail,
                cause: $0.row.isAutomatic ? .bounce : .operatorEntry)
        }
        rows += try await self.accountsEntries(for: person).map(\.row)
        return rows.map { row in
            var stop = AddressDocument.Stop()
            stop.account = row.account.nilIfEmpty
            stop.list = row.scope == .allMail ? nil : row.scope.text
            stop.cause = row.cause.label
            stop.reason = row.entry.reason
            stop.since = (row.entry.listedAt ?? start + (row.entry.since - .zero)).rfc3339
            stop.isHashed = row.entry.isHashed
            return stop
        }
    }

    fileprivate func erase(_ body: AddressRequest, _ call: Call) async throws
        -> ErasureDocument
    {
        let addresses = body.address.asArray + (body.addresses ?? [])
        guard (1...ErasureStep.addressesMax).contains(addresses.count) else {
            throw APIError.invalid(
                "a request takes an address, or 1 to \(ErasureStep.addressesMax) addresses")
        }
        let people = try await self.people(addresses, of: body.account, call)
        let confirms = body.confirmsReplyTo == true
        try await self.node.awaitQuorum()
        try await self.checkLimits(erasing: people)
        let rules = try await self.rules(for: people)
        let similar = await self.hints(for: people)
        var batch = TableBatch()
        for person in people.all { batch.put(ErasureRequest(person, confirmsReplyTo: confirms)) }
        let facts = try await self.auditFacts(people, confirmsReplyTo: confirms)
        _ = try await call.audit("address erased", facts) {
            try await self.node.tables.commit(batch, audit: $0)
        }
        var answer = try await self.carryOut(people, call.progress)
        answer.rules = rules
        answer.tables = try await self.lookupTables(naming: people)
        answer.similar = similar
        let behind = await self.node.waitUntilPeersApply()
        answer.nodesBehind = people.shown(nodes: Set(answer.nodesBehind + behind).sorted())
        answer.unchecked.nodes = people.shown(nodes: answer.unchecked.nodes)
        answer.unchecked.hasFormerAccounts = try await self.hasFormerAccounts(call)
        if call.isConfined {
            let own = call.wholePlatform == nil ? "this account" : "the platform's current accounts"
            answer.scope =
                "This result covers \(own). For deleted or reassigned accounts, ask the operator."
        }
        answer.isUnknown = !answer.addresses.isEmpty && answer.addresses.allSatisfy(\.isUnknown)
        return answer
    }

    /// Each address costs a search of the history, so a request for many gets no hints.
    private func hints(for people: People) async -> [String] {
        guard people.all.count == 1 else { return [] }
        do {
            return try await self.addresses(similarTo: people.all[0])
        } catch {
            return []  // a search that fails must not hold up the erasure
        }
    }

    /// The node's log gets these facts too, so they have only hashes of the addresses.
    private func auditFacts(_ people: People, confirmsReplyTo: Bool) async throws -> Logger.Metadata
    {
        let key = try await self.node.addressKey(of: AddressKeys.cluster)
        var facts: Logger.Metadata = [:]
        for (index, some) in people.all.slices(of: Self.tokensPerFact).enumerated() {
            let tokens = some.map { key.token(of: $0.address) }.joined(separator: " ")
            facts[index == 0 ? "address" : "address_\(index + 1)"] = .string(tokens)
        }
        facts["account"] = (people.all[0].scope?.owner ?? people.account).map { .string($0) }
        if confirmsReplyTo { facts["confirm_reply_to"] = "true" }
        return facts
    }

    /// Works on the stored requests for these people, and waits for a while.
    private func carryOut(_ people: People, _ progress: WorkProgress?) async throws
        -> ErasureDocument
    {
        let keys = Set(people.all.map { ErasureRequest($0).key })
        let stored = await self.unfinishedRequests()
        // A second request may have replaced some of the rows already.
        guard let index = stored.filter({ keys.contains($0.key) }).map(\.index).min() else {
            return ErasureDocument()
        }
        let run = self.begin(stored.filter { $0.index == index })
        var end = SystemClock.bootTime() + Self.answerTimeout
        while SystemClock.bootTime() < end {
            try await self.node.pause()
            let (phase, known) = run.progress
            if phase == .interrupted { break }
            if let progress, case let done = run.done, done != progress.done {
                progress.report(done: done)
                // Nobody reads the answer of a client that has left.
                if !progress.isStopRequested { end = SystemClock.bootTime() + Self.answerTimeout }
            }
            if phase != .searching { end = min(end, SystemClock.bootTime() + Self.erasureTimeout) }
            guard phase == .done,
                await !self.unfinishedRequests().contains(where: { keys.contains($0.key) })
            else { continue }
            var answer = known
            answer.isFinished = true
            return answer
        }
        return run.progress.answer
    }
}

extension AddressMessage {
    /// Lists each message once.
    static func list(
        _ own: [PersonalMail], byReplyTo: [PersonalMail], resends: [PersonalMail],
        reports: [PersonalMail]
    ) -> [Self] {
        var all = own.map { Self($0, as: $0.isRecipient ? "to" : "from") }
        all += byReplyTo.map { Self($0, as: "reply_to") }
        all += resends.map { Self($0, as: "resend") }
        all += reports.map { Self($0, as: "report") }
        return Array(all.withoutDuplicates(by: \.id).prefix(AddressDocument.itemsMax))
    }

    private init(_ mail: PersonalMail, as relation: String) {
        self.init()
        self.relation = relation
        self.id = mail.id.text
        self.account = mail.account
        self.from = mail.sender
        self.acceptedAt = mail.acceptedAt.rfc3339
        self.isRecipient = mail.isRecipient
        self.others = mail.others
    }
}
