// RuleVerbs.swift - an operator sets, lists and cancels standing rules.
//
// Order     the rule is committed first, then its verb is done to the mail from before its entry.
//           So every message meets the verb exactly once, whichever node accepts it.
// See       MailQueue's StandingRules;
//           Docs/Guides/Queue.md.

package import API
package import Cluster
import Directories
package import HTTPServer
import MailQueue
import Networking
import Primitives
package import QueueModel

extension QueueService {
    /// Sets `rule`, and does its verb to the queued mail that `filter` names.
    package func set(
        _ rule: StandingRule, queued filter: QueueFilter, dryRun: Bool,
        progress: WorkProgress? = nil
    ) async throws(NodeError) -> (result: ActionDocument, rule: RuleDocument) {
        if !dryRun {
            try await self.node.awaitCurrentState()
        }
        try await self.check(rule)
        var filter = filter
        var id: UInt64 = 0
        var by = rule.by
        var shown = RuleDocument(rule, left: rule.duration)
        var changesRate = false
        if !dryRun {
            let standing = await self.node.peek { queue, now in queue.records.standingRules(at: now)
            }
            changesRate = standing.contains {
                rule.verb == .limit && $0.rule.isRenewed(by: rule) && $0.rule.order != rule.order
            }
            let action = try await self.node.read { queue, _ in queue.records.action(setting: rule)
            }
            let answer = try await self.node.propose(action)
            guard answer.isDone else { throw await self.node.error(for: answer) }
            let found = await self.node.peek { queue, now in
                queue.records.standingRules(at: now).first { $0.rule.isRenewed(by: rule) }
                    .map { (row: $0, shown: RuleDocument($0, at: now)) }
            }
            // A very short rule may have ended already.
            if let found { (filter.enqueuedBefore, shown) = (found.row.setAt, found.shown) }
            if let found, rule.order != nil { id = found.row.id }
            if let found, rule.verb == .hold { by = found.row.agent }
        }
        guard let verb = rule.verb else { return (ActionDocument(), shown) }
        // Mail for further domains may have come before the rule was set.
        if !dryRun { filter = await self.withProviderGroups(filter) }
        filter.steers = rule.filter.steers
        let action = QueueAction(
            verb: verb, deliveries: [], reason: rule.reason, by: by, rule: id)
        var result = try await self.act(
            action, on: filter, dryRun: dryRun, progress: progress, rule: rule)
        result.add(self.warning(about: rule.order))
        // A new rate also changes the mail that already carries the rule's id.
        if changesRate { result.changed = max(result.changed, result.matched - result.inFlight) }
        if case .pool(let name) = rule.order {
            let throttle = await self.throttleSnapshot()
            if throttle.lacks(pool: name) {
                result.add(ReasonDocument(throttle.note(onPool: name)))
            }
        }
        return (result, shown)
    }

    /// Throws if the rule cannot be set now.
    package func check(_ rule: StandingRule) async throws(NodeError) {
        let obstacle = try await self.node.read { queue, now in queue.obstacle(to: rule, at: now) }
        if let obstacle { throw .conflict(obstacle) }
        try self.requireAccount(of: rule.filter)
    }

    /// With a mistyped name, mail would go on while the operator believes that it has stopped.
    func requireAccount(of filter: QueueFilter) throws(NodeError) {
        guard let name = filter.account else { return }
        guard self.accounts.knows(name.lowercased()) else { throw .noSuchAccount(name) }
    }

    package var hasAccounts: Bool {
        !self.accounts.isEmpty
    }

    package func rules() async throws(NodeError) -> [RuleDocument] {
        try await self.node.read { queue, now in queue.ruleDocuments(at: now) }
    }

    /// - Returns: the rule as it last stood; nil if no such rule is in force.
    package func cancelRule(_ id: UInt64) async throws(NodeError) -> RuleDocument? {
        try await self.node.awaitCurrentState()
        let found = try await self.node.read { queue, now in
            queue.records.standingRules(at: now).first { $0.id == id }
                .map { (RuleDocument($0, at: now), queue.records.action(cancelling: $0)) }
        }
        guard case (var shown, let action)? = found else { return nil }
        let answer = try await self.node.propose(action)
        guard answer.isDone || answer == .refused(.unknown) else {
            throw await self.node.error(for: answer)
        }
        (shown.until, shown.leftMilliseconds, shown.cancel) = (
            SystemClock.wallTime().rfc3339, 0, nil
        )
        return shown
    }
}

extension MailQueue {
    func ruleDocuments(at now: QueueTime) -> [RuleDocument] {
        self.records.standingRules(at: now).map { row in
            var document = RuleDocument(row, at: now)
            if row.rule.order != nil {
                document.deliveries = self.core.deliveryCount(under: row.id)
            }
            return document
        }
    }

    /// Why `rule` cannot be set now.
    fileprivate func obstacle(to rule: StandingRule, at now: QueueTime) -> String? {
        guard
            self.records.standingRules(at: now).count(where: { !$0.rule.isRenewed(by: rule) })
                < StandingRule.countMax
        else {
            return "\(StandingRule.countMax) rules are in force, which is the limit. Nothing "
                + "changed. Next: posthouse queue rule list, and cancel one"
        }
        return nil
    }
}

extension RuleDocument {
    init(_ row: RuleRow, at now: QueueTime) {
        self.init(row.rule, left: row.until - now)
        self.id = String(row.id)
        self.cancel = "posthouse queue rule cancel \(row.id)"
        if row.rule.verb == .hold { self.release = "posthouse queue release --held-by \(row.id)" }
        (self.messages, self.recipients) = (row.messages, row.recipients)
    }

    fileprivate init(_ rule: StandingRule, left: Duration) {
        self.init()
        self.action = rule.action.name
        for (condition, text) in rule.filter.conditions { self.filter[condition] = text }
        if rule.filter.conditions.isEmpty { self.filter.all = true }
        (self.by, self.reason) = (rule.by, rule.reason)
        self.until = (SystemClock.wallTime() + left).rfc3339
        self.leftMilliseconds = left.inMilliseconds
        if let order = rule.order { self.steering = SteeringDocument(order: order) }
        if !rule.appliesToFuture { self.isQueuedOnly = true }
    }
}
