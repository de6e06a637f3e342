// Explanation+Reasons.swift - the sentences of `posthouse why`, each with its next step.
//
// Order     what needs a person comes before what passes by itself.

import API
import Directories
import MailPolicy
import MailQueue
import NodeAPI
import Primitives
import QueueModel
import SMTP
import Settings
import Throttle

extension Explanation {
    /// How long a refusal explains waiting mail, if no pause has followed it.
    private static let recentRefusal = Duration.seconds(10)

    /// Returns false if the sample shows that none of the mail waits for such a cause. Without
    /// waiting mail, every problem is named, because new mail may meet it.
    private func mayConcernMail(_ isAffected: (DeliveryView) -> Bool) -> Bool {
        let sample = self.waiting + self.routed
        return sample.isEmpty || !self.isSampleWhole || sample.contains(where: isAffected)
    }

    /// What a sample proves comes first. What may concern the mail beyond the sample follows.
    func reasons(_ document: WhyDocument, _ all: [ThrottleTuner]) -> [ReasonDocument] {
        var sampled = self
        sampled.isSampleWhole = true
        var reasons = sampled.possibleReasons(document, all)
        if !self.isSampleWhole { reasons += self.possibleReasons(document, all) }
        let isBusy = document.queue != WhyDocument.Waiting()
        if reasons.isEmpty, isBusy {
            reasons = all.filter(self.concernsMail).compactMap(self.refusal(of:))
        }
        guard reasons.isEmpty else {
            return Array(reasons.withoutDuplicates(by: \.sentence).prefix(StatusReason.listMax))
        }
        guard isBusy else {
            return [ReasonDocument("idle", "no mail is waiting for this destination", "nothing")]
        }
        return [
            self.silence
                ?? ReasonDocument("flowing", "mail is being sent within the limits", "nothing")
        ]
    }

    private var concernsSenders: Bool {
        self.mayConcernMail {
            [.domainLimited, .dkimRecordLost].contains($0.cause)
                || $0.deferral?.verdict?.scope == .senderDomain
        }
    }

    private var concernsAddresses: Bool {
        self.mayConcernMail { $0.cause != .retry || $0.deferral?.verdict?.scope != .recipient }
    }

    /// Mail avoids a refused or paused address, and waits only if it finds no other one.
    private var concernsRestrictions: Bool {
        self.mayConcernMail {
            ![.throttled, .accountRate, .limited, .turn, .sending, .held].contains($0.cause)
                && ($0.cause != .retry || $0.deferral?.verdict?.scope != .recipient)
        }
    }

    private func concernsMail(_ tuner: ThrottleTuner) -> Bool {
        tuner.key.senderDomain == nil ? self.concernsAddresses : self.concernsSenders
    }

    private func possibleReasons(_ document: WhyDocument, _ all: [ThrottleTuner])
        -> [ReasonDocument]
    {
        let tuners = all.filter(self.concernsMail)
        var notes =
            Set(self.senders.map(\.pool)).sorted().filter {
                QueueGroup(document.provider).usesPools && self.throttle.lacks(pool: $0)
            }.map(self.throttle.note(onPool:))
        if self.concernsRestrictions, QueueGroup(document.provider).usesPools {
            notes += SourceStates(self.throttle).notes(at: document.provider)
            notes += self.throttle.reserveNotes(at: document.provider)
        }
        if self.concernsSenders { notes += self.throttle.lostRecordNotes(at: document.provider) }
        notes += tuners.filter { !self.throttle.hasLostRecord($0) }.compactMap(
            self.throttle.note(on:))
        var reasons =
            self.clusterReasons
            + notes.map { ReasonDocument($0.label.rawValue, $0.sentence, $0.remedy) }
            + self.queueReasons(document) + tuners.compactMap(self.pause(of:))
            + self.limitReasons(document) + self.accountRateReasons
        if self.waiting.contains(where: { $0.cause == .domainLimited }) {
            reasons += tuners.filter {
                $0.record.key.senderDomain != nil && $0.stop == nil && $0.hourlyRate != nil
            }
            .map(self.throttle.rateNote).map {
                ReasonDocument("domain_rate", $0.sentence, $0.remedy)
            }
        }
        reasons += document.rules.compactMap(self.steeringReason)
        reasons += self.setAside.map {
            ReasonDocument(
                ProblemKind.setAside.rawValue, $0.sentence(since: self.throttle.text($0.since)),
                $0.remedy)
        }
        if let provider = self.former.first?.provider {
            reasons.append(
                ReasonDocument(
                    "other_route",
                    "some of this domain's mail waits for \(provider), not for this route",
                    "posthouse queue list \(self.filter); mail follows a new route once all nodes "
                        + "have it"))
        }
        reasons += self.routedReasons + self.awaited.map(self.takeover)
        if document.nextAttempt != nil { reasons += self.retryReasons }
        return reasons
    }

    private func takeover(from node: AwaitedNode) -> ReasonDocument {
        ReasonDocument(
            "takeover",
            "\(node.name) does not answer, and may have sent its mail (deliveries: "
                + "\(node.deliveries))",
            "wait: other nodes take that mail over at \(self.throttle.text(node.until))")
    }

    /// A silent host causes no failure for minutes, so only the lack of deliveries shows it.
    private var silence: ReasonDocument? {
        let count = self.own.reduce(0) { $0 + $1.leased }
        guard count > 0, !self.hasDelivered else { return nil }
        let advice: Advice = self.isRoute ? .connection : .port25
        return ReasonDocument(
            "no_result", "attempts are in progress, but have no result yet (deliveries: \(count))",
            "wait; if this lasts: \(advice.repair)")
    }

    /// A retry would not help mail that only waits for a limit or a record.
    private var retryReasons: [ReasonDocument] {
        let retried = self.waiting.filter { $0.cause == .retry }
        guard !retried.isEmpty else { return [] }
        let advice =
            mostFrequent(
                retried.compactMap(\.deferral?.verdict).map {
                    (self.advice(for: $0.reply.summary, $0.replyClass), 1)
                }) ?? .other
        let retry = "posthouse queue retry \(self.filter)"
        return [
            ReasonDocument(
                "deferred",
                "earlier attempts were deferred; that mail waits for its retry"
                    + (advice == .recipient ? "" : self.retrySources),
                [.other, .rate, .recipient].contains(advice)
                    ? "wait; to try now: \(retry)" : advice.remedy(then: retry))
        ]
    }

    private func advice(for reply: String, _ replyClass: ReplyClass? = nil) -> Advice {
        Advice(reply, replyClass, isRoute: self.isRoute)
    }

    private var isRoute: Bool { self.own.contains { QueueGroup.isHop($0.name) } }

    /// Names each other next host for which some of the mail waits.
    private var routedReasons: [ReasonDocument] {
        let byHost = Dictionary(grouping: self.routed) { QueueGroup($0.destination).host }
        return byHost.sortedByKey.map { host, views -> ReasonDocument in
            let replies: [String] = views.compactMap(\.lastReplyText)
            var sentence = "a route or a move sends some of this mail to \(host)"
            if let reply = replies.first { sentence += "; last reply: \(reply)" }
            let command =
                QueueGroup.isHop(host) ? "why \(shellWord(host))" : "queue list \(self.filter)"
            return ReasonDocument("other_route", sentence, "posthouse \(command)")
        }
    }

    /// Names the addresses to which deferred mail returns, if the cluster has several addresses.
    private var retrySources: String {
        guard self.throttle.presentSources.count > 1 else { return "" }
        var sources: Set<String> = []
        for deferral in self.deferrals {
            guard let facts = deferral.verdict?.facts, !facts.has(.nextNode), !facts.has(.leaves),
                let source = facts[text: .deferredFrom]
            else { continue }
            sources.insert(source)
        }
        guard let first = sources.min() else { return "" }
        let word = sources.count == 1 ? SourceStates.word(first) : "ADDRESS"
        return " from \(SourceStates.list(sources.sorted())), in case the provider greylists "
            + "(the mail moves to another address of its pool if the node fails, or after "
            + "posthouse source pause \(word))"
    }

    /// Selects the mail that was asked about, or a part of it.
    private var filter: String {
        if self.found.domain == nil, !self.routed.isEmpty {
            return "--provider \(shellWord(self.found.provider.name))"
        }
        let name = self.found.domain ?? self.own.first.map { QueueGroup($0.name).host }
        return "--domain \(shellWord(name ?? self.found.provider.name))"
    }

    private var clusterReasons: [ReasonDocument] {
        guard self.hasQuorum else {
            return [
                ReasonDocument("no_quorum", "the cluster has no quorum", "posthouse cluster status")
            ]
        }
        guard self.throttle.lists.isEmpty else { return [] }
        return [
            ReasonDocument(
                "no_delivery", "no node delivers mail",
                "posthouse cluster undrain NODE, or set delivery.enabled = true")
        ]
    }

    private func queueReasons(_ document: WhyDocument) -> [ReasonDocument] {
        // A hold of some sender's mail is no reason while it has caught none of this.
        let rules = document.rules.filter {
            $0.action != "hold" || document.queue.held > 0 || !$0.options.contains("--from")
        }
        var reasons = rules.filter { $0.steering.words == nil }.map { rule in
            ReasonDocument(
                "rule", "rule \(rule.id ?? "") applies to new mail: \(rule.action) \(rule.options)",
                "to cancel the rule: \(rule.cancel ?? "")")
        }
        // Mail that was queued before the route is still in the group of its former next host.
        if let reply = self.found.route?.refusal {
            reasons.append(
                ReasonDocument(
                    "refused", "a [[route]] refuses this mail: \(reply.summary)",
                    "change the route; mail that was queued before the route was added may be "
                        + "missing from these counts: posthouse queue list \(self.filter)"))
        }
        for account in self.accounts {
            guard let pause = account.pause else { continue }
            let note = StatusReason.paused(account: account.name, pause)
            reasons.append(ReasonDocument(note.label.rawValue, note.sentence, note.remedy))
        }
        if document.queue.held > 0,
            self.mayConcernMail({ [.held, .accountPaused].contains($0.cause) })
        {
            let pause = self.accounts.contains { $0.pause != nil } ? "an account's pause, " : ""
            reasons.append(
                ReasonDocument(
                    "held", "\(pause)an operator, a rule or a filter has put mail on hold",
                    "posthouse queue list --state held \(self.filter); then release or drop it"))
        }
        if document.suspendedUntil != nil {
            reasons.append(
                ReasonDocument(
                    "suspended", "no host can be used: \(document.suspension ?? "no reply")",
                    self.advice(for: document.suspension ?? "").remedy(
                        then: "posthouse queue retry \(self.filter)")))
        }
        return reasons
    }

    private func steeringReason(_ rule: RuleDocument) -> ReasonDocument? {
        guard let words = rule.steering.words else { return nil }
        var sentence = "rule \(rule.id ?? "") \(rule.action)s mail \(words): \(rule.options)"
        let end = "to cancel the rule: \(rule.cancel ?? "")"
        guard rule.steering.rate == nil else {
            return ReasonDocument("limited", sentence, "wait; \(end)")
        }
        let loads = self.suspendedByMove[rule.id ?? "", default: []]
        for load in loads.prefix(2) {
            sentence +=
                "; some moved mail waits for \(load.name): \(load.suspension?.summary ?? "")"
        }
        var remedy = "posthouse queue list \(self.filter); \(end)"
        if loads.contains(where: { $0.name.firstRange(of: TLSOverrides.mark) != nil }) {
            sentence += "; moved mail keeps the TLS of its usual route or of a tls_override"
            remedy += "; if a route's TLS is only for its host, give it moves_keep_tls = false"
        }
        return ReasonDocument("moved", sentence, remedy)
    }

    /// Blocks and alerts have their status note instead.
    private func pause(of tuner: ThrottleTuner) -> ReasonDocument? {
        guard self.throttle.note(on: tuner) == nil, let note = self.throttle.stopNote(on: tuner)
        else {
            return nil
        }
        let label = note.label == .providerPaused ? "paused" : note.label.rawValue
        return ReasonDocument(label, note.sentence, note.remedy)
    }

    /// Before the first pause, and between two, no limit seems to bind although nothing goes.
    private func refusal(of tuner: ThrottleTuner) -> ReasonDocument? {
        guard let reply = tuner.state.replies.last,
            tuner.pause != nil || reply.at + Self.recentRefusal > self.throttle.now
        else { return nil }
        let source = tuner.key.source
        return ReasonDocument(
            "refused",
            "the provider has refused mail from \(source.isEmpty ? "our address" : source): "
                + reply.text,
            "wait: Posthouse has slowed down, and speeds up when the provider accepts mail")
    }

    private var accountRateReasons: [ReasonDocument] {
        // The reason for a pause also states the limit of the stream that goes on.
        let paused = Set(self.accounts.filter { $0.pause != nil }.map(\.name))
        let rated = self.senders.filter(\.hasRate).map(\.name).withoutDuplicates
        var reasons: [ReasonDocument] = []
        for name in rated where !paused.contains(name) {
            let declared = self.throttle.settings.accountRates[name]
            guard let rate = self.accounts.first(where: { $0.name == name })?.rate ?? declared
            else { continue }
            reasons.append(
                ReasonDocument(
                    "account_rate",
                    "account \(name) may send \(rate.text), and has more mail queued",
                    declared == nil
                        ? "wait, or posthouse account update \(name) --rate RATE"
                        : "wait, or raise the rate of its [[account]]"))
        }
        return reasons
    }

    private func limitReasons(_ document: WhyDocument) -> [ReasonDocument] {
        var reasons: [ReasonDocument] = []
        let used = document.sources.reduce(0) { $0 + $1.connections.used }
        // None of these kinds of mail waits for the provider's own limits.
        let elsewhere: Int = self.routed.count { $0.state == .queued || $0.state == .leased }
        let rated: Int = self.waiting.count { $0.cause == .accountRate }
        let limited: Int = self.own.reduce(elsewhere + rated) { $0 + $1.limited }
        guard document.queue.due + document.queue.leased > limited,
            document.providerQueue.due + document.providerQueue.leased > used + limited
        else { return reasons }
        for source in document.sources where source.until == nil {
            let (who, rate) = (source.source ?? "our address", source.rate)
            // A rate that binds is reached only on average.
            let isAtRate = rate.allowed.map { rate.used * 10 >= $0 * 7 } ?? false
            guard isAtRate || source.connections.used >= source.connections.allowed ?? .max else {
                continue
            }
            let name = isAtRate ? "rate" : "connections"
            let raising =
                self.throttle.unpooledSources(at: self.found.provider).count > 1
                ? "wait, or add a node; a [[provider]] would limit all addresses together"
                : "wait; if the provider accepts more mail, raise \(name) in its [[provider]]"
            let remedy =
                (isAtRate ? rate : source.connections).isMax
                ? raising
                : "wait: the limit rises automatically while the provider accepts mail"
            var sentence = "\(who) is at its limit of \(isAtRate ? "messages per hour" : name)"
            let silence = isAtRate ? nil : self.silence
            if let silence { sentence += "; \(silence.sentence)" }
            reasons.append(ReasonDocument(name, sentence, silence?.remedy ?? remedy))
        }
        return reasons
    }
}
