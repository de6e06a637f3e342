// QueueRoutes.swift - shows and changes queued mail, and standing rules.

package import API
import Cluster
package import HTTPServer
import HTTPTypes
import Hummingbird
import HummingbirdCore
import Logging
package import MailQueue
package import NodeAPI
package import Primitives
package import QueueModel
import Settings

/// What these routes need of `QueueService`. They take `any`, so that tests need no node.
package protocol QueueServing: AnyObject, Sendable {
    func wallTime(of time: QueueTime) async -> WallTime
    func list(
        _ filter: QueueFilter, limit: Int, from cursor: QueueCursor
    ) async throws -> (messages: [MessageView], total: Int, next: QueueCursor)
    func resolve(_ filter: QueueFilter) async throws -> QueueFilter
    func checkNames(in filter: QueueFilter) async throws
    func check(_ rule: StandingRule) async throws
    var hasAccounts: Bool { get }
    var showsStaleQueue: Bool { get async }
    func view(_ id: QueueID) async throws -> MessageView
    func signing(of id: QueueID) async throws -> String?
    func body(_ id: QueueID) async throws -> MessageBody
    func act(
        _ verb: QueueAction.Verb, _ filter: QueueFilter, dryRun: Bool, reason: String, by: String,
        progress: WorkProgress?
    ) async throws -> ActionDocument
    func set(
        _ rule: StandingRule, queued filter: QueueFilter, dryRun: Bool, progress: WorkProgress?
    ) async throws -> (result: ActionDocument, rule: RuleDocument)
    func rewrite(_ filter: QueueFilter, dryRun: Bool, by: String, progress: WorkProgress)
        async throws -> ActionDocument
    func note(onMailMissedBy filter: QueueFilter, isRule: Bool) async -> ReasonDocument?
    func order(toPool pool: String?, route: String?) throws -> SteeringOrder
    func rules() async throws -> [RuleDocument]
    func cancelRule(_ id: UInt64) async throws -> RuleDocument?
    func summary() async throws -> SummaryDocument
    func summary(of filter: QueueFilter) async throws -> SummaryDocument
}

extension RouteList<any QueueServing> {
    package static var queue: Self {
        var routes = Self()
        routes.add(
            API.listQueue,
            responding: { service, call, input in
                Response(
                    .ok, type: call.wantsCSV ? MailCSV.mediaType : "application/json",
                    try await service.list(call, input.query))
            })
        routes.add(API.showMessage) { service, call, input in
            var message = try await service.queuedMail(call, input.parameters.id)
            if call.account == nil, await !service.showsStaleQueue {
                message.dkim = try await service.signing(of: input.parameters.id)
            }
            await call.auditSubjects(if: message.subject != nil)
            return MessageDocument(message)
        }
        routes.add(
            API.messageContent,
            streaming: { service, call, input in
                if call.account != nil {
                    let message = try await service.queuedMail(call, input.parameters.id)
                    // Test keys lie in CI systems, and real mail holds sign-in links.
                    try call.checkAccess(isTestData: message.isTest)
                }
                let view = try await service.view(input.parameters.id)
                try await call.checkAccess(isNotKept: view.facts.has(.isNotKept))
                let body = try await service.body(input.parameters.id)
                await call.audit("content read", ["id": "\(input.parameters.id.text)"])
                return ResponseBody(contentsOf: body.parts)
            })
        routes.add(API.queueSummary) { service, call, _ in
            guard call.isConfined else { return try await service.summary() }
            return try await service.summary(of: call.confined(QueueFilter()))
        }
        for verb in QueueVerb.allCases {
            routes.add(API.changeQueue(verb)) { service, call, input in
                try await call.changingQueue(verb.rawValue, input.body) { progress in
                    try await service.act(call, verb, input.body, progress)
                }
            }
        }
        routes.add(API.listRules) { service, _, _ in RulesDocument(try await service.rules()) }
        routes.add(API.cancelRule) { service, call, input in
            try await service.cancelRule(call, input.body.id)
        }
        return routes
    }
}

extension QueueServing {
    package func queuedMail(_ call: Call, _ id: QueueID) async throws -> QueuedMail {
        var view = try await self.view(id)
        if call.account != nil {
            var filter = try call.confined(QueueFilter(id: id))
            if call.wholePlatform != nil {
                let account = view.account ?? ""
                guard call.isPlatform(of: account) else { throw NodeError.noSuchMessage }
                filter.confine(to: account, isOwn: call.hasOwnAccount, keyID: call.caller.keyID)
            }
            let found = try await self.list(filter, limit: 1, from: QueueCursor())
            guard let own = found.messages.first else { throw NodeError.noSuchMessage }
            view = own
        }
        return QueuedMail(
            view, queueStart: await self.wallTime(of: .zero),
            subjects: await call.queuedSubjectAccess)
    }

    fileprivate func list(_ call: Call, _ query: ListRequest) async throws -> ResponseBody {
        let filter = try await self.resolve(call.confined(QueueFilter(query.filter)))
        if query.after == nil { try await self.refuseAmbiguousUser(filter) }
        let (isCSV, subjects) = (call.wantsCSV, await call.queuedSubjectAccess)
        let limit = query.limit ?? (isCSV ? .max : ListRequest.usualLimit)
        var cursor = QueueCursor()
        if let after = query.after {
            guard let order = Base32.value(after.utf8[...]) else {
                throw APIError.invalid("after takes a cursor from `next`")
            }
            cursor = QueueCursor(after: order)
        }
        let recipientsLimit = query.recipientsLimit
        // Fetch the first slice now: the status cannot change once the body has begun.
        let first = try await self.list(filter, limit: limit, from: cursor)
        let isStale = await self.showsStaleQueue
        return ResponseBody { writer in
            var (slice, listing, left) = (first, QueueListing(isCSV: isCSV), limit)
            var last: UInt64 = 0
            while true {
                let start = await self.wallTime(of: .zero)
                left -= slice.messages.count
                last = slice.messages.last?.order ?? last
                let messages = slice.messages.map {
                    QueuedMail($0, queueStart: start, subjects: subjects)
                        .shortened(toRecipients: recipientsLimit)
                }
                await call.auditSubjects(if: messages.contains { $0.subject != nil })
                listing.add(messages, slice.total)
                if slice.next.isDone { break }
                try await writer.write(listing.takeText())
                slice = try await self.list(filter, limit: left, from: slice.next)
            }
            let note =
                query.after == nil ? await self.note(onMailMissedBy: filter, isRule: false) : nil
            listing.end(isStale: isStale, last: last, note: note)
            try await writer.write(listing.takeText())
            try await writer.finish(nil)
        }
    }

    fileprivate func act(
        _ call: Call, _ verb: QueueVerb, _ request: ActionRequest, _ progress: WorkProgress
    ) async throws -> ActionDocument {
        let given = try call.confined(QueueFilter(checking: request))
        try await self.checkNames(in: given)
        guard call.account == nil || request.forMilliseconds == nil else {
            throw APIError(.forbidden, "for_ms: only an operator sets standing rules")
        }
        let (reason, isDryRun) = (request.reason ?? "", request.isDryRun)
        let by = isDryRun ? "" : await call.caller.name
        let rule = try self.rule(of: verb, request, given, by: by)
        if request.isCheckOnly == true {
            if let rule { try await self.check(rule) }
            return ActionDocument(isDryRun: true)
        }
        let filter = try await self.resolve(given)
        try await self.refuseAmbiguousUser(filter)
        if verb == .drop || verb == .bounce, request.filter.all != true {
            try await self.refuseSharedLabel(filter, isRule: rule != nil)
        }
        var answer: ActionDocument
        if let rule {
            let set = try await self.set(rule, queued: filter, dryRun: isDryRun, progress: progress)
            answer = set.result
            answer.rule = set.rule
        } else if verb == .rewrite {
            answer = try await self.rewrite(
                filter, dryRun: isDryRun, by: by, progress: progress)
        } else {
            answer = try await self.act(
                QueueAction.Verb(verb), filter, dryRun: isDryRun, reason: reason, by: by,
                progress: progress)
        }
        // The search follows the action, so that it delays no hold. It would find rewritten copies.
        if answer.isStopped == nil, verb != .rewrite || answer.changed == 0 {
            answer.add(
                await self.note(onMailMissedBy: filter, isRule: rule?.appliesToFuture == true))
        }
        if filter.unresolvedGroups > 0 { answer.unresolvedDomains = filter.unresolvedGroups }
        if isDryRun { return answer }
        var facts: Logger.Metadata = [
            "action": "\(verb.rawValue)", "filter": "\(request.filter.line)", "reason": "\(reason)",
            "matched": "\(answer.matched)", "changed": "\(answer.changed)",
            "in_flight": "\(answer.inFlight)", "messages": "\(answer.messages ?? 0)",
            "recipients": "\(answer.recipients ?? 0)",
        ]
        facts["steering"] = request.steering.words.map { .string($0) }
        facts["stopped"] = answer.isStopped.map { "\($0)" }
        facts["rule"] = answer.rule?.id.map { .string($0) }
        facts["until"] = answer.rule.map { .string($0.until) }
        await call.audit("queue changed by an operator", facts)
        return answer
    }

    /// Returns nil if the request sets no standing rule.
    private func rule(
        of verb: QueueVerb, _ request: ActionRequest, _ filter: QueueFilter, by: String
    ) throws -> StandingRule? {
        let order = try self.order(of: verb, request)
        let time = request.forMilliseconds.map { Duration.milliseconds($0) }
        guard time != nil || order != nil else { return nil }
        let rule = StandingRule(
            action: order.map(StandingRule.Action.steer) ?? .verb(QueueAction.Verb(verb)),
            filter, for: time ?? StandingRule.durations.upperBound, reason: request.reason ?? "",
            by: by, appliesToFuture: time != nil)
        if let fault = Self.fault(of: rule, filter) { throw APIError.invalid(fault) }
        return rule
    }

    /// Returns nil for the verbs that neither move nor limit mail.
    private func order(of verb: QueueVerb, _ request: ActionRequest) throws -> SteeringOrder? {
        let given = request.steering
        guard verb == .limit || given.rate == nil else {
            throw APIError.invalid("only limit takes a rate")
        }
        if verb == .move { return try self.order(toPool: given.toPool, route: given.toRoute) }
        guard given.toPool == nil, given.toRoute == nil else {
            throw APIError.invalid("only move takes to_pool or to_route")
        }
        guard verb == .limit else { return nil }
        guard let rate = Settings.Rate(given.rate ?? "") else {
            throw APIError.invalid("rate takes a number for each s, m, h or d, such as 600/h")
        }
        guard request.forMilliseconds != nil else { throw APIError.invalid("a limit needs for_ms") }
        return .rate(AccountRate(count: rate.count, per: rate.per))
    }

    /// Customers choose the names of their keys, so one name can select several customers' mail.
    private func refuseAmbiguousUser(_ filter: QueueFilter) async throws {
        guard let user = filter[.user], filter.account == nil, !KeyToken.isID(user) else { return }
        guard let names = try await self.severalAccounts(in: filter) else { return }
        throw APIError.invalid(
            "the user \(user.debugDescription) has mail in several accounts (\(names)); "
                + "give the id of an API key, or add an account to the filter")
    }

    /// Customers also choose their tags and lists, so ending such mail could end another's too.
    private func refuseSharedLabel(_ filter: QueueFilter, isRule: Bool) async throws {
        guard filter.account == nil,
            let label = [MailCondition.tag, .list].first(where: { filter[$0] != nil })
        else { return }
        let remedy = "add an account to the filter, or add `all` if you mean every account"
        if let names = try await self.severalAccounts(in: filter) {
            throw APIError.invalid(
                "this \(label) has mail in several accounts (\(names)); \(remedy)")
        }
        let namesSender = [MailCondition.from, .user, .client].contains { filter[$0] != nil }
        guard isRule, !namesSender, self.hasAccounts else { return }
        throw APIError.invalid("any account could send mail with this \(label); \(remedy)")
    }

    /// Returns some names of the accounts that the filter selects, if there is more than one.
    private func severalAccounts(in filter: QueueFilter) async throws -> String? {
        var accounts: Set<String> = []
        var cursor = QueueCursor()
        while !cursor.isDone, accounts.count < 2 {
            let slice = try await self.list(filter, limit: .max, from: cursor)
            for message in slice.messages { accounts.insert(message.account ?? "(none)") }
            cursor = slice.next
        }
        return accounts.count > 1 ? accounts.sorted().prefix(5).joined(separator: ", ") : nil
    }

    private static func fault(of rule: StandingRule, _ filter: QueueFilter) -> String? {
        if case .verb(let verb) = rule.action, !StandingRule.verbs.contains(verb) {
            return "only hold, bounce, drop, move and limit can apply to future mail"
        }
        if !StandingRule.durations.contains(rule.duration) { return "a rule lasts 1s … 30d" }
        if rule.appliesToFuture, let obstacle = filter.obstacle(in: rule.action.place) {
            return obstacle
        }
        if filter.heldBy != nil { return MailCondition.heldBy.obstacle(in: .rule) }
        return rule.isWellFormed
            ? nil : "a rule's texts take \(StandingRule.textBytesMax) bytes each"
    }

    fileprivate func cancelRule(_ call: Call, _ text: String) async throws -> RulesDocument {
        guard let id = UInt64(text) else {
            throw APIError.invalid("\(text.debugDescription) is not the number of a rule")
        }
        guard let rule = try await self.cancelRule(id) else {
            throw APIError(.noSuchRule, "no rule \(id) is in force")
        }
        await call.audit(
            "rule cancelled by an operator", ["rule": "\(id)", "messages": "\(rule.messages)"])
        return RulesDocument([rule])
    }
}

extension Call {
    /// Runs a change that commits many batches. If it fails halfway, the error and the audit log
    /// say how much has been done.
    func changingQueue(
        _ action: String, _ request: ActionRequest,
        _ change: (WorkProgress) async throws -> ActionDocument
    ) async throws -> ActionDocument {
        let progress = self.progress ?? WorkProgress()
        do {
            return try await change(progress)
        } catch let error as NodeError {
            guard !request.isDryRun, let done = progress.done, done > 0 else { throw error }
            var fault = error.apiError
            await self.audit(
                "an operator's change of the queue has failed halfway",
                [
                    "action": "\(action)", "filter": "\(request.filter.line)",
                    "recipients": "\(done)", "error": "\(fault.code.name)",
                ])
            fault.reason += "; at least \(done) recipients had been handled; repeat it for the rest"
            throw fault
        }
    }

    /// An operator's filter stays as it is.
    func confined(_ given: QueueFilter) throws(APIError) -> QueueFilter {
        guard self.account != nil, let account = try self.account(named: given.account) else {
            return given
        }
        guard given.domain.map(QueueGroup.isHop) != true else {
            throw .invalid("domain takes the recipients' domain")
        }
        if let obstacle = given.obstacle(in: .account) { throw .invalid(obstacle) }
        var filter = given
        filter.confine(to: account, isOwn: self.hasOwnAccount, keyID: self.caller.keyID)
        if let scope = self.listedAccounts {
            filter.account = nil
            filter.scope = scope
        }
        guard self.hasTestKey else { return filter }
        guard given[.stream] ?? "test" == "test" else {
            throw APIError(.forbidden, "a test key sees only the stream test")
        }
        filter[.stream] = "test"
        return filter
    }
}
