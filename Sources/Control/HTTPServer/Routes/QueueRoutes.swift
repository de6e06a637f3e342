// QueueRoutes.swift - shows and changes queued mail, and standing rules.

import API
import Cluster
import Hummingbird
import HummingbirdCore
import Logging
import MailQueue
import NIOCore
import NodeAPI
import Operations
import Primitives

extension RouteList where Node: AdminNode {
    mutating func addQueue() {
        self.add(API.listQueue, streaming: { call, input in try await call.list(input.query) })
        self.add(API.showMessage) { call, input in
            var message = try await call.queuedMail(input.parameters.id)
            if call.account == nil, await !call.node.showsStaleQueue {
                message.dkim = try await call.node.signing(of: input.parameters.id)
            }
            return MessageDocument(message)
        }
        self.add(
            API.messageContent,
            streaming: { call, input in
                if call.account != nil {
                    let message = try await call.queuedMail(input.parameters.id)
                    // Test keys lie in CI systems, and real mail holds sign-in links.
                    guard message.isTest || call.caller.key?.isTest != true else {
                        throw APIError(.forbidden, "a test key reads the content of test mail only")
                    }
                }
                return ResponseBody(contentsOf: try await call.node.body(input.parameters.id).parts)
            })
        self.add(API.queueSummary) { call, _ in
            guard let account = call.account else { return try await call.node.summary() }
            return try await call.node.summary(ofAccount: account)
        }
        for verb in QueueVerb.allCases {
            self.add(API.changeQueue(verb)) { call, input in try await call.act(verb, input.body) }
        }
        self.add(API.listRules) { call, _ in RulesDocument(try await call.node.rules()) }
        self.add(API.cancelRule) { call, input in try await call.cancelRule(input.body.id) }
    }
}

extension Call where Node: AdminNode {
    func queuedMail(_ id: QueueID) async throws -> QueuedMail {
        var view = try await self.node.view(id)
        if self.account != nil {
            let filter = try self.confined(QueueFilter(id: id))
            let found = try await self.node.list(filter, limit: 1, from: QueueCursor())
            guard let own = found.messages.first else { throw NodeError.noSuchMessage }
            view = own
        }
        return QueuedMail(view, queueStart: await self.node.wallTime(of: .zero))
    }

    /// An operator's filter stays as it is.
    func confined(_ given: QueueFilter) throws(APIError) -> QueueFilter {
        guard self.account != nil, let account = try self.account(named: given.account) else {
            return given
        }
        guard given.domain.map(QueueFilter.isHop) != true else {
            throw .invalid("domain takes the recipients' domain")
        }
        var filter = given
        filter.confine(to: account, keyID: self.caller.keyID)
        return filter
    }

    fileprivate func list(_ query: ListRequest) async throws -> ResponseBody {
        let (node, filter) = (self.node, try self.confined(QueueFilter(query.filter)))
        let limit = query.limit ?? ListRequest.usualLimit
        let recipientsLimit = query.recipientsLimit
        // Fetch the first slice now: the status cannot change once the body has begun.
        let first = try await node.list(filter, limit: limit, from: QueueCursor())
        let isStale = await node.showsStaleQueue
        return ResponseBody { writer in
            var (slice, listing, left) = (first, QueueListing(), limit)
            while true {
                let start = await node.wallTime(of: .zero)
                left -= slice.messages.count
                let messages = slice.messages.map {
                    QueuedMail($0, queueStart: start).shortened(toRecipients: recipientsLimit)
                }
                listing.add(messages, slice.total)
                if slice.next.isDone { break }
                try await writer.write(listing.takeText())
                slice = try await node.list(filter, limit: left, from: slice.next)
            }
            listing.end(isStale: isStale)
            try await writer.write(listing.takeText())
            try await writer.finish(nil)
        }
    }

    fileprivate func act(_ verb: QueueVerb, _ request: ActionRequest) async throws -> ActionDocument
    {
        let filter = try self.confined(QueueFilter(checking: request))
        guard self.account == nil || request.forMilliseconds == nil else {
            throw APIError(.forbidden, "for_ms: only an operator sets standing rules")
        }
        guard self.caller.key?.isTest != true || request.isDryRun else {
            throw APIError(.forbidden, "a test key changes no queued mail")
        }
        let (reason, isDryRun) = (request.reason ?? "", request.isDryRun)
        let by = isDryRun ? "" : await self.caller.name
        var answer: ActionDocument
        if let milliseconds = request.forMilliseconds {
            let rule = StandingRule(
                QueueAction.Verb(verb), filter, for: .milliseconds(milliseconds), reason: reason,
                by: by)
            if let fault = Self.fault(of: rule, filter) { throw APIError.invalid(fault) }
            let set = try await self.node.set(rule, queued: filter, dryRun: isDryRun)
            answer = ActionDocument(set.result, isDryRun: isDryRun)
            answer.rule = set.rule
        } else {
            let result = try await self.node.act(
                QueueAction.Verb(verb), filter, dryRun: isDryRun, reason: reason, by: by)
            answer = ActionDocument(result, isDryRun: isDryRun)
        }
        if isDryRun { return answer }
        var facts: Logger.Metadata = [
            "action": "\(verb.rawValue)", "filter": "\(request.filter.line)", "reason": "\(reason)",
            "matched": "\(answer.matched)", "changed": "\(answer.changed)",
            "in_flight": "\(answer.inFlight)", "messages": "\(answer.messages ?? 0)",
            "recipients": "\(answer.recipients ?? 0)",
        ]
        facts["rule"] = answer.rule?.id.map { .string($0) }
        facts["until"] = answer.rule.map { .string($0.until) }
        await self.audit("queue changed by an operator", facts)
        return answer
    }

    /// New mail meets every `newer`, so that condition only narrows the queued mail.
    private static func fault(of rule: StandingRule, _ filter: QueueFilter) -> String? {
        if !StandingRule.verbs.contains(rule.verb) {
            return "only hold, bounce and drop can apply to future mail"
        }
        if !StandingRule.durations.contains(rule.duration) { return "a rule lasts 1s … 30d" }
        if filter.id != nil { return "a rule cannot select by id: future mail has other ids" }
        if filter.tag != nil { return "a rule cannot select by tag" }
        if filter.older != nil { return "a rule cannot select older mail: it sees mail on arrival" }
        if filter.state != nil { return "a rule cannot select by state: it sees mail on arrival" }
        return rule.isWellFormed
            ? nil : "a rule's texts take \(StandingRule.textBytesMax) bytes each"
    }

    fileprivate func cancelRule(_ text: String) async throws -> RulesDocument {
        guard let id = UInt64(text) else {
            throw APIError.invalid("\(text.debugDescription) is not the number of a rule")
        }
        guard let rule = try await self.node.cancelRule(id) else {
            throw APIError(.noSuchRule, "no rule \(id) is in force")
        }
        await self.audit(
            "rule cancelled by an operator", ["rule": "\(id)", "messages": "\(rule.messages)"])
        return RulesDocument([rule])
    }
}
