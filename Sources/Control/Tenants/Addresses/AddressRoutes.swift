// AddressRoutes.swift - shows and erases what is kept about one address.

import API
import Cluster
import Directories
package import HTTPServer
import History
import Logging
import MailQueue
import Networking
import Primitives
import SMTP
import Tables

extension RouteList<AddressService> {
    package static var addresses: Self {
        var routes = Self()
        routes.add(API.showAddress) { service, call, input in
            try await service.show(service.person(input.query), call)
        }
        routes.add(API.eraseAddress) { service, call, input in
            try await service.erase(service.person(input.body), call)
        }
        return routes
    }
}

extension AddressService {
    /// How long a request waits for the end of its erasure.
    private static let erasureTimeout = Duration.seconds(10)

    fileprivate func person(_ request: AddressRequest) async throws -> Person {
        let pasted = Path.pastedAddress(request.address)
        let address = pasted ?? request.address
        // Mail to joe@localhost may be stored without a domain.
        if pasted == nil, try await !self.hasEvents(Person(address, account: nil)) {
            throw NodeError.badAddress(request.address)
        }
        guard !address.hasSuffix("erased.invalid") else {
            throw APIError.invalid("this name stands for an address that is erased already")
        }
        let account = request.account?.lowercased()
        guard account != "" else { throw APIError.invalid("account takes a name") }
        if let account { try await self.accounts.require(account) }
        if self.node.isClustered { _ = await self.node.tryReadBarrier() }
        return Person(address, account: account)
    }

    fileprivate func show(_ person: Person, _ call: Call) async throws -> AddressDocument {
        let limit = AddressDocument.itemsMax
        var answer = AddressDocument()
        answer.address = person.address
        let requests = try await self.rows(ErasureRequest.self) { person.has($0.person.address) }
        answer.isErasing = !requests.isEmpty
        let queued = try await self.queued(for: person, limit: limit)
        let kept = try await self.kept(for: person, beside: queued, limit: limit)
        let reports = await self.reports(naming: person, in: queued)
        answer.queued = AddressMessage.list(queued.own, kept.queuedResends, reports: reports.mail)
        answer.unreadReports = reports.unread
        answer.kept = kept.ids.map(\.text)
        answer.similar = try await self.addresses(similarTo: person)
        answer.events = await self.history.documents(
            of: try await self.events(of: person, limit: limit), for: nil, call)
        if self.node.history != nil {
            let extent = try await self.history.historyExtent(since: nil)
            answer.gaps = extent.gaps.map { GapDocument($0, of: extent.cluster) }
        }
        answer.suppressions = try await self.stops(for: person)
        answer.rules = try await self.rules(for: person)
        answer.reports = try await self.keptReports(about: person).map { ReportDocument($0) }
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
            stop.account = row.account.isEmpty ? nil : row.account
            stop.list = row.scope == .allMail ? nil : row.scope.text
            stop.cause = row.cause.label
            stop.reason = row.entry.reason
            stop.since = (row.entry.listedAt ?? start + (row.entry.since - .zero)).rfc3339
            stop.isHashed = row.entry.isHashed
            return stop
        }
    }

    fileprivate func erase(_ person: Person, _ call: Call) async throws -> ErasureDocument {
        try await self.node.awaitQuorum()
        let level = try await self.node.read { queue, _ in queue.level }
        guard level >= FeatureLevel.erasure else { throw NodeError.notFinalized }
        var answer = ErasureDocument()
        let queued = try await self.queued(for: person)
        let resends = await self.survey(person, queued, into: &answer)
        answer.rules = try await self.rules(for: person)
        // The node's log gets these facts too.
        let key = try await self.node.addressKey(of: AddressKeys.cluster)
        var facts: Logger.Metadata = ["address": "\(key.token(of: person.address))"]
        facts["account"] = person.account.map { .string($0) }
        let request = ErasureRequest(person)
        _ = try await call.audit("address erased", facts) {
            try await self.node.tables.commit(TableBatch(put: request), audit: $0)
        }
        if let stored = try await self.node.tables.row(ErasureRequest.self, request.key) {
            self.begin(stored.row)
        }
        let end = SystemClock.bootTime() + Self.erasureTimeout
        while !answer.isFinished, SystemClock.bootTime() < end {
            try await self.node.pause()
            answer.isFinished = try await self.isFinished(request)
        }
        // A report may have been made meanwhile.
        let now = queued.own.isEmpty ? queued : try await self.queued(for: person)
        let reports = await self.reports(naming: person, in: now)
        answer.stillQueued = AddressMessage.list(
            queued.own.filter { $0.others > 0 }, resends, reports: reports.mail)
        answer.unreadReports = reports.unread
        if !answer.stillQueued.isEmpty { answer.isUnknown = false }
        answer.nodesBehind = await self.node.waitUntilPeersApply()
        return answer
    }

    /// A mistyped address must not look like a request that is done. The slowest search is last.
    ///
    /// - Returns: the queued resends of the person's mail.
    private func survey(
        _ person: Person, _ queued: PersonalQueue, into answer: inout ErasureDocument
    ) async -> [PersonalMail] {
        do {
            answer.similar = try await self.addresses(similarTo: person)
            if queued.own.isEmpty, try await self.stops(for: person).isEmpty,
                try await !self.hasEvents(person),
                try await self.keptReports(about: person).isEmpty
            {
                answer.isUnknown = try await self.kept(for: person, beside: queued, limit: 1)
                    .ids.isEmpty
            }
            guard !queued.resends.isEmpty, !answer.isUnknown else { return [] }
            return try await self.kept(for: person, beside: queued, limit: AddressDocument.itemsMax)
                .queuedResends
        } catch {
            return []  // a search that fails must not hold up the erasure
        }
    }

    private func isFinished(_ request: ErasureRequest) async throws -> Bool {
        guard try await self.node.tables.row(ErasureRequest.self, request.key) == nil else {
            return false
        }
        guard self.node.history != nil else { return true }
        return try await self.history.ask { !$0.isErasing }
    }
}

extension AddressMessage {
    fileprivate static func list(
        _ own: [PersonalMail], _ resends: [PersonalMail], reports: [PersonalMail]
    ) -> [Self] {
        var all = own.map { Self($0, as: $0.isRecipient ? "to" : "from") }
        all += resends.map { Self($0, as: "resend") }
        all += reports.map { Self($0, as: "report") }
        return Array(all.prefix(AddressDocument.itemsMax))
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
