// AddressErasure.swift - erases the addresses of one request, step by step.
//
// Order     the mail comes first, since it can still add to all the rest. The request's rows go
//           last, when the nodes have cleaned their histories. From then on the erasure counts as
//           announced, and a node that has not finished it gives out no old events.
// Rule      every step may be repeated, by any node. The leader does so after a kill.
// Never     changes the audit log, the annotations or the providers' replies for a customer.
// See       ErasureRuns, ErasedSuppressions; Docs/Internals/Storage.md#erasing-an-address.

import API
import Cluster
import History
import MailQueue
import NodeAPI
import Primitives
import QueueModel
import Tables
import Tenants

/// What one request erases.
private struct ErasurePlan {
    let requests: [ErasureRequest]
    let people: People
    var survey: AddressSurvey
    /// The people for whom the caller has confirmed erasing any number of messages by Reply-To.
    let confirmed: Set<Int>
    /// For each person, whether the mail that has the address in Reply-To is erased too.
    let includesReplyTo: [Bool]

    init(_ requests: [ErasureRequest], _ people: People, _ survey: AddressSurvey) {
        let confirmed = people.indexes(of: requests.filter(\.confirmsReplyTo).map(\.person.address))
        self.requests = requests
        self.people = people
        self.survey = survey
        self.confirmed = Set(confirmed)
        self.includesReplyTo = survey.findings.enumerated().map { person, found in
            let isFew = found.replyToIDs.count <= ErasureDocument.unconfirmedMessagesMax
            return isFew || confirmed.contains(person)
        }
    }

    /// The messages that the person's last row for the histories must list.
    func listedMessages(of person: Int) -> [QueueID] {
        guard self.includesReplyTo[person] else { return [] }
        let found = self.survey.findings[person]
        // A queued message may have had further events since an earlier row has listed it.
        let ids =
            self.confirmed.contains(person)
            ? Set(found.queuedByReplyTo.map(\.id)).intersection(found.unrecorded)
            : found.allReplyToIDs
        return ids.sorted()
    }

    func resends(of person: Int) -> (kept: [QueueID], queued: [PersonalMail]) {
        let found = self.survey.findings[person]
        return self.survey.resends(
            of: found.ownIDs + (self.includesReplyTo[person] ? found.replyToIDs : []))
    }

    /// The answer as far as the survey tells it.
    var answer: ErasureDocument {
        var answer = ErasureDocument()
        answer.addresses = self.survey.findings.enumerated().map { person, found in
            var result = ErasureDocument.Address()
            result.address = self.people.all[person].address
            result.replyToLeft = self.includesReplyTo[person] ? 0 : found.replyToIDs.count
            return result
        }
        answer.unchecked = self.survey.unchecked
        answer.stillQueued = self.stillQueued(
            own: self.survey.findings.flatMap(\.queued).filter(\.staysForOthers),
            byReplyTo: self.survey.findings.flatMap(\.queuedByReplyTo), reports: [])
        return answer
    }

    func stillQueued(own: [PersonalMail], byReplyTo: [PersonalMail], reports: [PersonalMail])
        -> [AddressMessage]
    {
        AddressMessage.list(
            own, byReplyTo: byReplyTo.filter(\.staysForOthers),
            resends: self.survey.findings.indices.flatMap { self.resends(of: $0).queued },
            reports: reports)
    }
}

extension AddressService {
    /// Bounds the memory for an address with very much mail, which then needs several passes.
    private static let keptRowsMax = 200_000
    /// Bounds the ids in one log entry; see `HistoryErasure.messages`.
    private static let listedIDsMax = 20_000
    /// A dropped report that fails in its last attempt causes a report to the postmaster.
    private static let reportRounds = 3

    func erase(_ requests: [ErasureRequest], _ run: ErasureRun) async throws {
        let people = People(requests.map { self.scoped($0.person) })
        let key = try await self.node.addressKey(of: AddressKeys.cluster)
        let queued = try await self.search.queued(for: people, before: requests[0].index)
        // The deliveries must stop now, and the survey may take long.
        _ = try await self.eraseOnce(queued.own, of: people)
        let extent = AddressSearch.Extent(
            keptMax: Self.keptRowsMax, readsAllHeaders: requests.contains(where: \.confirmsReplyTo))
        var survey = try await self.search.survey(people, beside: queued, extent)
        try await self.addPeerHistories(of: people, to: &survey)
        var plan = ErasurePlan(requests, people, survey)
        var answer = plan.answer
        run.publish(answer)

        try await self.eraseMail(plan, extent, key: key)
        let (reports, stillQueued) = try await self.eraseReports(&plan)
        answer.stillQueued = stillQueued
        answer.unreadReports = reports.unread
        let known = try await self.eraseRows(of: people, key: key)
        // With several addresses, the history tells whose reports these are.
        let hasReports = people.all.count == 1 && !(reports.exclusive + reports.shared).isEmpty
        for (person, found) in survey.findings.enumerated() {
            answer.addresses[person].isUnknown =
                found.ownIDs.isEmpty && found.replyToIDs.isEmpty && !known.contains(person)
                && !hasReports && !survey.hasHistoryFailed
        }
        run.publish(answer)
        answer.nodesBehind = try await self.finish(plan, key: key)
        run.publish(answer)
    }

    // MARK: Mail.

    private func eraseMail(_ plan: ErasurePlan, _ extent: AddressSearch.Extent, key: AddressKey)
        async throws
    {
        try await self.eraseFound(plan, key: key)
        var rest = plan
        while rest.survey.findings.enumerated().contains(where: { person, found in
            found.kept.count >= extent.keptMax
                || rest.includesReplyTo[person] && found.keptByReplyTo.count >= extent.keptMax
        }) {
            rest.survey = try await self.search.survey(plan.people, beside: PersonalQueue(), extent)
            try await self.eraseFound(rest, key: key)
        }
    }

    /// Attempts that were under way may have caused reports, and resends may have begun.
    ///
    /// - Returns: the reports, and all queued mail that will still send one of the addresses.
    private func eraseReports(_ plan: inout ErasurePlan) async throws
        -> (reports: QueuedReports, stillQueued: [AddressMessage])
    {
        var reports = QueuedReports()
        var dropped: [PersonalMail] = []
        var stillQueued: [AddressMessage] = []
        for _ in 0..<Self.reportRounds {
            // These come first: a report that is no longer owed is then among the queued reports.
            let own = try await self.remaining(of: plan.survey.findings.flatMap(\.queued))
            let forms = try await self.remaining(
                of: plan.survey.findings.flatMap(\.queuedByReplyTo))
            let queued = try await self.search.queued(for: plan.people)
            plan.survey.use(queuedResends: queued.resends)
            try await self.eraseResends(plan)
            try await self.eraseQueued(queued.own.filter(\.isReport), of: plan.people)
            reports = await self.reports(naming: plan.people, in: queued, plan.survey)
            // Mail that has arrived since the request is new data, and stays.
            let later = queued.own.filter { !$0.isReport && ($0.isRecipient || $0.staysForOthers) }
            stillQueued = plan.stillQueued(
                own: own.filter(\.staysForOthers) + later, byReplyTo: forms + queued.byReplyTo,
                reports: reports.shared)
            if reports.exclusive.isEmpty { break }
            try await self.drop(reports: reports.exclusive)
            dropped += reports.exclusive
        }
        reports.exclusive = dropped
        return (reports, stillQueued)
    }

    private func remaining(of mail: [PersonalMail]) async throws -> [PersonalMail] {
        var found: [PersonalMail] = []
        for some in mail.slices(of: 1000) {
            found += try await self.node.read { queue, _ in
                People.remaining(of: some, in: queue.core)
            }
        }
        return found
    }

    private func eraseFound(_ plan: ErasurePlan, key: AddressKey) async throws {
        try await self.eraseResends(plan)
        let findings = plan.survey.findings
        let indexes = findings.indices.filter { plan.includesReplyTo[$0] }
        let included = indexes.map { findings[$0] }
        // Only the headers lead to these events, so their ids must be stored before the mail goes.
        try await self.commit(
            listed: indexes.map { (plan.people.all[$0], findings[$0].unrecorded) }, key: key)
        let byReplyTo = included.flatMap(\.queuedByReplyTo)
        let own = findings.flatMap(\.queued)
        try await self.eraseQueued(byReplyTo, of: plan.people, isByReplyTo: true)
        try await self.deleteKept(findings.flatMap(\.kept) + included.flatMap(\.keptByReplyTo))
        try await self.eraseQueued(own, of: plan.people)
        // A queued message may have become a kept one just before its step.
        try await self.deleteKept((own + byReplyTo).map(\.id))
    }

    private func eraseResends(_ plan: ErasurePlan) async throws {
        for person in plan.people.all.indices {
            var resends = plan.resends(of: person)
            for index in resends.queued.indices { resends.queued[index].person = person }
            try await self.eraseQueued(resends.queued, of: plan.people)
            try await self.deleteKept(resends.queued.map(\.id) + resends.kept)
        }
    }

    private func deleteKept(_ ids: [QueueID]) async throws {
        try await self.change(ids.withoutDuplicates) {
            $1.delete(KeptMessage.self, KeptMessage.key($0))
        }
    }

    /// Waits for attempts that are under way. Mail for others stays, but will not be kept.
    private func eraseQueued(
        _ mail: [PersonalMail], of people: People, isByReplyTo: Bool = false
    ) async throws {
        try await AttemptWait().finish(mail) { left in
            try await self.eraseOnce(left, of: people, isByReplyTo: isByReplyTo)
        }
    }

    /// - Returns: the mail that needs a further step, because it is leased.
    private func eraseOnce(
        _ mail: [PersonalMail], of people: People, isByReplyTo: Bool = false
    ) async throws -> [PersonalMail] {
        var left: [PersonalMail] = []
        for (index, own) in Dictionary(grouping: mail, by: \.person).sortedByKey {
            let person = people.all[index]
            for some in own.slices(of: ErasureStep.messagesMax) {
                let ids = await self.node.peek { queue, _ in
                    some.map(\.id).filter { queue.core.contains($0) }
                }
                guard !ids.isEmpty else { continue }
                try await self.commit(
                    ErasureStep(
                        person.address, messages: ids, isByReplyTo: isByReplyTo,
                        isConfined: person.isConfined))
                for one in some {
                    let waits = try await self.node.read { queue, _ in
                        queue.needsFurtherStep(erasing: person, in: one.id)
                    }
                    if waits { left.append(one) } else { ErasureRun.count(1) }
                }
            }
        }
        return left
    }

    // MARK: Tables and histories.

    /// - Returns: the people who had a suppression entry or a kept report.
    private func eraseRows(of people: People, key: AddressKey) async throws -> Set<Int> {
        try await self.forgetBounces(of: people)
        var known: Set<Int> = []
        for (index, person) in people.all.enumerated() {
            if try await self.hashEntries(of: person) { known.insert(index) }
            // The mailboxes of the cluster's own domains are not an account's data.
            guard person.account == nil else { continue }
            let hash = RowKey(number: key.hash(of: person.address))
            try await self.deleteRows(KnownRecipient.self, prefix: hash)
            try await self.deleteRows(UnknownRecipient.self, prefix: hash)
        }
        let reports = try await self.keptReports(about: people)
        known.formUnion(reports.flatMap(\.people))
        try await self.reports.drop(reports.map(\.report))
        guard !people.isConfined else { return known }
        // A hash loses nothing, so the rows of all accounts get it.
        let audit = try await self.node.tables.rows(AuditRow.self) { row in
            row.facts.contains { !people.mentioned(in: Array($0.value.utf8)).isEmpty }
        }
        try await self.change(audit) { old, batch in
            let new = old.row.hashingAddresses(with: key)
            if new != old.row { batch.put(new, if: .version(old.version), else: .skip) }
        }
        return known
    }

    private func deleteRows<Row: TableRow>(_ type: Row.Type, prefix: RowKey) async throws {
        let table = Row.table
        guard await self.node.peek({ queue, _ in queue.records.tables.count(of: table) }) > 0 else {
            return
        }
        let found = try await self.node.tables.rows(type, prefix: prefix)
        try await self.change(found) { $1.delete(type, $0.row.key) }
    }

    /// - Returns: the nodes that have not confirmed that their histories are clean.
    private func finish(_ plan: ErasurePlan, key: AddressKey) async throws -> [String] {
        // Another node may have finished, or a newer request may have replaced some rows.
        let stored = try await self.node.tables.rows(ErasureRequest.self) {
            $0.index == plan.requests[0].index
        }
        guard !stored.isEmpty else { return try await self.waitForHistories() }
        try await self.commitHistoryRows(plan, key: key)
        let notes = try await self.node.tables.rows(Annotation.self) {
            !plan.people.isConfined && !plan.people.mentioned(in: Array($0.sentence.utf8)).isEmpty
        }
        try await self.change(notes) { $1.delete(Annotation.self, $0.row.key) }
        let unconfirmed = try await self.waitForHistories()
        var batch = TableBatch()
        for old in stored {
            batch.delete(old, else: .skip)
        }
        try await self.node.tables.commit(batch)
        return unconfirmed
    }

    private func commitHistoryRows(_ plan: ErasurePlan, key: AddressKey) async throws {
        let people = plan.people.all
        var rows = people.map { HistoryErasure($0, key: key, searchKey: $0.searchKey) }
        let idsMax = min(HistoryErasure.messagesMax, Self.listedIDsMax / people.count)
        var overflow: [(person: Person, ids: [QueueID])] = []
        for person in people.indices {
            let ids = plan.listedMessages(of: person)
            rows[person].includesReplyTo = plan.confirmed.contains(person)
            rows[person].messages = Array(ids.prefix(idsMax))
            overflow.append((people[person], Array(ids.dropFirst(idsMax))))
        }
        try await self.commit(listed: overflow, key: key)
        let replies = try await self.node.read { queue, _ in queue.sharedReplies }
        let text = Array(Set(replies).joined(separator: "\n").utf8)
        let named = people.filter { !$0.isConfined && $0.masked(text) != text }.map(\.address)
        try await self.commit(ErasureStep(histories: rows, inSharedReplies: named))
    }

    /// Tells the histories of messages that have these people in Reply-To, in as many log entries
    /// as that takes.
    private func commit(listed: [(person: Person, ids: [QueueID])], key: AddressKey) async throws {
        var rows: [HistoryErasure] = []
        for (person, ids) in listed {
            for some in ids.slices(of: HistoryErasure.messagesMax) {
                var row = HistoryErasure(person, key: key, searchKey: person.searchKey)
                row.isOnlyMessages = true
                row.messages = some
                rows.append(row)
            }
        }
        guard let largest = rows.map(\.messages.count).max() else { return }
        for some in rows.slices(of: min(ErasureStep.addressesMax, Self.listedIDsMax / largest)) {
            try await self.commit(ErasureStep(histories: some, inSharedReplies: []))
        }
    }

    func change<Item>(_ items: [Item], _ add: (Item, inout TableBatch) -> Void) async throws {
        for some in items.slices(of: 64) {
            var batch = TableBatch()
            for item in some { add(item, &batch) }
            if !batch.isEmpty { try await self.node.tables.commit(batch) }
            ErasureRun.count(some.count)
        }
    }

    private func commit(_ step: ErasureStep) async throws {
        let result = try await self.node.propose(.erase(step))
        guard result == .done else { throw await self.node.error(for: result) }
    }
}
