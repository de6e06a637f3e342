// OutageRules.swift - weighs the witnesses of one series of mail, and says what to probe.
//
// Takes     `FlowEvidence`, and the results of this node's probes.
// Gives     the worst outage, and the probes that would decide or end one.
// Never     asks for a probe unless mail has failed or hangs.
// See       DeliveryOutage.swift, which explains the approach.

import Charges
import MailQueue
import NodeAPI
import Primitives
import QueueModel
import SMTP

struct OutageRules {
    private typealias Limit = Threshold.Flow

    /// A majority is taken over at least this much time and this many recipients.
    private static let window = (span: Duration.seconds(15), recipients: 10)

    private(set) var outage: DeliveryOutage?
    private(set) var probes: [PathProbe] = []

    private let evidence: FlowEvidence
    private let inputs: FlowInputs
    /// The providers that have last accepted mail, with one domain each.
    private let controls: [FlowSurvey.Control]
    private var probesWayOut = false

    init(_ evidence: FlowEvidence, _ inputs: FlowInputs) {
        self.evidence = evidence
        self.inputs = inputs
        let controls = inputs.recent.controls.withoutDuplicates { inputs.provider($0.destination) }
        // Customers may run all the other hosts, but not those of a well-known provider.
        let named = controls.filter { inputs.isNamedProvider($0.destination) }
        let others = controls.filter { !inputs.isNamedProvider($0.destination) }
        self.controls = Array((named + others).prefix(Limit.controls))
        guard !evidence.witnesses.isEmpty else { return }
        self.judgeRoutes()
        self.judgeWayOut()
        self.judgeLostProviders()
        self.judgeStandstill()
        self.judgeMajority()
        self.judgeDeferrals()
    }

    // MARK: The rules.

    /// The operator has chosen a route's host, so no typing error or greylisting explains it.
    private mutating func judgeRoutes() {
        let routed = self.evidence.witnesses.filter { $0.isRouted && !$0.isOvertaken }
            .with(.address, .sender, .unreached, .hanging, .deferred, .postponed)
        let routes = Dictionary(grouping: routed, by: \.sample.destination)
        for (route, all) in routes.sortedByKey {
            let result = self.result(at: route, sinceDelivery: all[0].sample.sinceDelivery)
            if let newest = self.suspects(among: all).first,
                result?.hasPassed(since: newest) != true
            {
                self.probe(route, for: newest)
            }
            let late = self.late(all)
            let faults = late.filter { $0.cause != .postponed }
            let isConfirmed =
                faults.contains { $0.cause == .unreached || $0.sample.stop != nil }
                || faults.messages >= Limit.confirming || result?.confirmedFailure != nil
                || self.inputs.hasKnownCause && faults.contains { $0.cause != .hanging }
                || self.outlastRetry(faults)
            if isConfirmed || self.standsStill(late) { self.add(late, isConfirmed: isConfirmed) }
        }
    }

    /// Returns whether a route's host still fails although the first retry was due. One message is
    /// enough if the host admits a fault, but one attempt may hang because its message is large.
    private func outlastRetry(_ faults: [FlowWitness]) -> Bool {
        // A stranger can choose mail that a mailbox server fails on.
        guard self.evidence.subject != .incoming else { return false }
        let waiting = faults.with(.deferred, .hanging).filter { !self.evidence.hasMoved(since: $0) }
        // RFC 3463 §3.4 assigns subject 3 to the state of the mail system.
        let admitted = waiting.filter { $0.sample.reply?.enhanced?.subject == 3 }
        return admitted.oldest >= Limit.lasting
            || waiting.messages > 1 && waiting.oldest >= Limit.lasting
    }

    /// Mail has failed, and no provider has been reached since. Probes decide whether the
    /// recipients' domains are at fault, or our network, our DNS or the reputation of our address.
    private mutating func judgeWayOut() {
        let results = self.controls.map { self.welcome(at: $0) }
        let failures = results.compactMap { $0?.confirmedFailure }
        let deniesDomains = failures.contains { $0.symptom == .missingDomain }
        let passes = self.inputs.probes.filter { !QueueGroup.isHop($0.key) }.values
            .filter { $0.outcome == .passed }.map(\.age)
        let sinceReached = (passes + self.inputs.recent.controls.map(\.sinceDelivery)).min()
        let unconnected = self.evidence.witnesses.with(.unreached, .hanging, .missingDomain)
        // The host may have given these replies in place of its greeting.
        // A block alone wakes nobody, so the probes ask whether other providers block us too.
        let blocked = self.evidence.witnesses.with(.address)
        let isBlockInQuestion = self.inputs.hasBlock && !self.coversAllProviders(blocked)
        let turnedAway = self.evidence.witnesses.with(.address, .deferred, .limited).filter {
            ($0.sample.stop == nil || isBlockInQuestion && $0.cause == .address)
                && $0.sample.state != .failed
        }
        let open = (unconnected + turnedAway).filter { one in
            let age = one.sample.age
            guard !one.isRouted, age >= Limit.probeAfter else { return false }
            if let sinceReached, sinceReached < age { return false }
            return one.cause != .missingDomain || deniesDomains || age < FlowSurvey.memory
        }
        guard let newest = open.first else { return }
        self.probesWayOut = true
        // One provider that answers settles the question, so the others are asked only after it.
        let first = results.first.flatMap { $0?.outcome } ?? .passed
        for control in self.controls.prefix(first == .passed ? 1 : Limit.controls) {
            self.probe(control.destination, for: newest, isOfAll: true)
        }
        let late = self.late(open).filter { $0.cause != .missingDomain || deniesDomains }
        guard results.allSatisfy({ $0?.confirmedFailure != nil || $0?.outcome == .unclear }) else {
            return
        }
        guard let failure = failures.first else { return self.judgeWithoutControls(open, late) }
        let lost = zip(self.controls, results).filter { $0.1?.confirmedFailure != nil }
        let providers = late.providers.union(lost.map { self.inputs.provider($0.0.destination) })
        // If the relay knows only one provider, that provider gets the time for a restart.
        let isConfirmed =
            providers.count >= Limit.knownProviders || late.messages >= Limit.confirming
            || late.oldest >= Limit.lasting
        self.add(late, isConfirmed: isConfirmed, probeFailure: failure.reply)
    }

    /// This node has seen no delivery since its start, so only the mail itself is evidence.
    private mutating func judgeWithoutControls(_ open: [FlowWitness], _ late: [FlowWitness]) {
        for suspect in self.suspects(among: open) {
            self.probe(suspect.sample.destination, for: suspect, isOfAll: true)
        }
        let failed = late.filter {
            $0.cause == .unreached
                || self.inputs.probes[$0.sample.destination]?.confirmedFailure != nil
        }
        self.add(failed, isConfirmed: failed.providers.count >= Limit.anyProviders)
    }

    /// Several providers accept nothing, although others may. Caches and open connections can keep
    /// the busiest destinations going while no other is reached.
    private mutating func judgeLostProviders() {
        let stuck = self.evidence.witnesses.filter { !$0.isRouted && !$0.isOvertaken }
            .with(.unreached, .hanging, .deferred)
        let late = self.late(stuck)
        let known = late.filter(\.isKnown)
        let failing = self.controls.filter {
            self.result(at: $0.destination, sinceDelivery: $0.sinceDelivery)?.confirmedFailure
                != nil
        }
        let lost = known.providers.union(failing.map { self.inputs.provider($0.destination) })
        let recent = late.filter { $0.sample.age < FlowSurvey.memory }
        let isOutage = lost.count >= Limit.knownProviders && self.isMuch(known)
        if recent.providers.count >= Limit.unknownProviders, self.isMuch(recent) {
            self.add(recent, isConfirmed: false)
        } else if isOutage {
            self.add(known, isConfirmed: false)
        }
        // These probes ask less than the probes of the way out, and must not answer for those.
        guard !self.probesWayOut else { return }
        // One lost provider raises the question about those that have had no mail since.
        let suspects = self.suspects(among: stuck.filter(\.isKnown))
        guard let oldest = suspects.last, isOutage || oldest.sample.age < FlowSurvey.memory else {
            return
        }
        let silent = self.controls.filter {
            let result = self.inputs.probes[$0.destination]
            let hasPassed = result.map { $0.outcome == .passed && $0.age < FlowSurvey.memory }
            return $0.sinceDelivery > oldest.sample.age && hasPassed != true
        }
        for destination in silent.map(\.destination) + suspects.map(\.sample.destination) {
            let result = self.inputs.probes[destination].flatMap {
                $0.age < oldest.sample.age ? $0 : nil
            }
            let isOpen = result.map { $0.strikes == 1 || isOutage && $0.strikes > 1 } ?? true
            if isOpen { self.probe(destination, for: oldest) }
        }
    }

    /// Nothing at all has been delivered since this mail came.
    private mutating func judgeStandstill() {
        let all = self.late(self.evidence.witnesses).filter { !self.evidence.hasMoved(since: $0) }
        let direct = all.filter { !$0.isRouted }
        let ours = direct.with(.address, .sender)
        let isAll = self.coversAllProviders(ours)
        let isWide = isAll || ours.providers.count >= Limit.knownProviders
        let isPaused = self.inputs.explainsPauses && ours.contains { $0.sample.stop != nil }
        let blocked = ours.with(.address).filter(\.isKnown)
        let isListed = min(blocked.providers.count, blocked.messages) >= Limit.knownProviders
        let isRepeated = isWide && ours.messages >= Limit.confirming
        self.add(ours, isConfirmed: isRepeated || isListed || isAll && isPaused)

        let refused = all.with(.refused)
        if refused.messages >= Limit.unexplained,
            refused.contains(where: \.isRouted) || refused.providers.count >= Limit.anyProviders
        {
            self.add(refused, isConfirmed: true)
        }
        self.add(refused, isConfirmed: false)
        self.judgeUnknownMailboxes(all.with(.badMailbox).filter(\.isKnown))
        let untried = all.with(.untried)
        self.add(
            untried, isConfirmed: untried.messages >= Limit.confirming || self.inputs.hasKnownCause)

        // A standing rule or a pause may have been forgotten. A filter holds spam on purpose.
        let held = all.with(.held)
        let isByOperator = self.inputs.hasRules || held.contains { $0.sample.stop != nil }
        let isMuchHeld = held.messages >= Limit.unexplained
        if isByOperator || isMuchHeld {
            self.add(held, isConfirmed: isByOperator && isMuchHeld || self.inputs.holdsAllMail)
        }

        let deferred = direct.filter { $0.cause == .deferred || $0.cause == .hanging && $0.isKnown }
        let isSpread = deferred.providers.count >= Limit.anyProviders
        if deferred.messages >= Limit.unexplained,
            isSpread || !self.controls.isEmpty && self.coversAllProviders(deferred)
        {
            self.add(deferred, isConfirmed: isSpread && deferred.oldest >= FlowSurvey.memory)
        }
        let postponed = direct.with(.postponed)
        if postponed.messages >= Limit.postponed { self.add(postponed, isConfirmed: false) }
    }

    /// A host that has lost its table of users denies every mailbox. At providers, an old mailing
    /// list is the more likely cause.
    private mutating func judgeUnknownMailboxes(_ unknown: [FlowWitness]) {
        let routed = unknown.filter(\.isRouted)
        if routed.messages >= Limit.unexplained {
            self.add(routed, isConfirmed: routed.messages >= Limit.postponed)
        } else if unknown.messages >= Limit.postponed {
            self.add(unknown, isConfirmed: false)
        }
    }

    /// Most of the newest mail is refused or held, while some is delivered.
    private mutating func judgeMajority() {
        let cohorts = self.evidence.series.cohorts
        let young = cohorts.prefix { $0.age < FlowSurvey.patience }
        let newer = young.isEmpty ? cohorts.prefix { $0.delivered == $0.all } : young
        guard 2 * newer.reduce(0, { $0 + $1.delivered }) <= newer.reduce(0, { $0 + $1.all }),
            let newest = cohorts.dropFirst(young.count).first?.age
        else { return }
        var count = 0
        var end: Duration?
        for cohort in cohorts.dropFirst(young.count) {
            guard cohort.age - newest < Self.window.span || count < Self.window.recipients else {
                end = cohort.age
                break
            }
            count += cohort.all
        }
        let inside = self.evidence.witnesses.filter { witness in
            witness.sample.age >= newest && end.map { witness.sample.age < $0 } != false
        }
        var bad = inside.with(.address, .sender, .refused, .held)
        var independent = bad.messages
        if self.evidence.subject == .account {
            bad += inside.with(.badMailbox)
            independent = bad.mailboxes
        }
        if independent >= Limit.unexplained, 2 * bad.recipients > count {
            self.add(bad, isConfirmed: false)
        }
    }

    /// Hosts answer but only defer, and nothing has been delivered although the first retry was
    /// due. Greylisting that calls itself so is no witness, because it lasts several minutes.
    private mutating func judgeDeferrals() {
        guard !self.evidence.series.delivers(within: Limit.lasting) else { return }
        let waiting = self.late(self.evidence.witnesses).filter {
            let isDeferred = [.deferred, .postponed, .limited].contains($0.cause)
            return (isDeferred || $0.cause == .hanging && $0.isKnown)
                && !self.evidence.hasMoved(since: $0)
        }
        let known = waiting.filter(\.isKnown)
        let isWide =
            known.contains(where: \.isRouted) || known.providers.count >= Limit.anyProviders
        if isWide, known.messages >= Limit.postponed, known.oldest >= Limit.steady {
            self.add(known, isConfirmed: true)
        } else if waiting.oldest >= Limit.lasting {
            self.add(waiting, isConfirmed: false)
        }
    }

    // MARK: Evidence.

    /// Returns the witnesses that have had their time, and that no probe has refuted.
    private func late(_ witnesses: [FlowWitness]) -> [FlowWitness] {
        let moves = self.evidence.series.delivers(within: FlowSurvey.patience)
        return witnesses.filter {
            // After the repair, the mail still waits for its retry, and new mail joins it until the
            // next probe. An older probe says nothing about this mail.
            if $0.cause == .unreached, let result = self.inputs.probes[$0.sample.destination],
                result.outcome == .passed, result.age < $0.sample.age + FlowProbes.Limit.interval
            {
                return false
            }
            let isExplained = $0.sample.stop != nil && self.inputs.explainsPauses && !moves
            return isExplained || $0.sample.age >= FlowSurvey.patience
        }
    }

    /// Returns the newest witness at each of a few destinations that a probe can test.
    private func suspects(among witnesses: [FlowWitness]) -> [FlowWitness] {
        let suspects = witnesses.with(.unreached, .hanging)
            .filter { $0.sample.age >= Limit.probeAfter }.withoutDuplicates(
                by: \.sample.destination)
        return Array(suspects.prefix(Limit.controls))
    }

    /// Returns the last probe's result, unless a delivery is newer.
    private func result(at destination: String, sinceDelivery: Duration?) -> FlowProbes.Result? {
        guard let result = self.inputs.probes[destination] else { return nil }
        return sinceDelivery.map { $0 < result.age } == true ? nil : result
    }

    /// Returns the last probe's result at a control. A provider's block pauses the probes too, so
    /// the block confirms a probe that has not passed, in place of the repetition.
    private func welcome(at control: FlowSurvey.Control) -> FlowProbes.Result? {
        let result = self.result(at: control.destination, sinceDelivery: control.sinceDelivery)
        guard let result, result.outcome != .passed, result.confirmedFailure == nil,
            let block = self.inputs.blocks[self.inputs.provider(control.destination)]
        else { return result }
        return .init(outcome: .failed(PathFailure(.connection, block)), age: result.age, strikes: 2)
    }

    private func standsStill(_ witnesses: [FlowWitness]) -> Bool {
        witnesses.contains { !self.evidence.hasMoved(since: $0) }
    }

    private func coversAllProviders(_ witnesses: [FlowWitness]) -> Bool {
        witnesses.providers.isSuperset(
            of: self.controls.map { self.inputs.provider($0.destination) })
    }

    private func isMuch(_ witnesses: [FlowWitness]) -> Bool {
        !witnesses.isEmpty
            && witnesses.recipients * Limit.recipientsPerStuck >= self.recipients(since: witnesses)
    }

    /// Counts the recipients that have come since the oldest witness, and have had their time.
    private func recipients(since witnesses: [FlowWitness]) -> Int {
        let oldest = witnesses.oldest
        let cohorts = self.evidence.series.cohorts.filter {
            $0.age >= FlowSurvey.patience && $0.age <= oldest
        }
        return max(witnesses.recipients, cohorts.reduce(0) { $0 + $1.all })
    }

    // MARK: Results.

    private mutating func add(
        _ witnesses: [FlowWitness], isConfirmed: Bool, probeFailure: String? = nil
    ) {
        let isTotal = isConfirmed && self.standsStill(witnesses)
        // A few bounces must not keep a warning up for days on a relay that has no other mail.
        let isCurrent = witnesses.contains {
            $0.sample.state != .failed || $0.sample.age < FlowSurvey.memory
        }
        guard isTotal || isCurrent else { return }
        let grave = witnesses.with(.address, .sender, .unreached)
        let isBroad =
            grave.messages >= Limit.unexplained
            && grave.filter(\.isKnown).providers.count >= Limit.knownProviders
        if let known = self.outage {
            let isSurer = (isConfirmed || isBroad) && !known.isConfirmed
            let isWorse = isTotal || isSurer || known.isSuspicion && !witnesses.areOrdinary
            guard isWorse, !known.isTotal else { return }
        }
        self.outage = DeliveryOutage(
            witnesses: witnesses, recipients: self.recipients(since: witnesses),
            isIncoming: self.evidence.subject == .incoming, isConfirmed: isConfirmed || isBroad,
            isTotal: isTotal,
            probeFailure: probeFailure)
    }

    /// - Parameter isOfAll: the probe tests our own DNS too, so it must not use cached answers.
    private mutating func probe(
        _ destination: String, for witness: FlowWitness, isOfAll: Bool = false
    ) {
        let target = MailPath(destination: destination, pool: witness.sample.pool)
        let code = witness.sample.reply?.enhanced
        let isOfDNS = witness.cause == .missingDomain || code?.subject == 4 && code?.detail == 3
        let symptom: Symptom = isOfDNS ? .dns : witness.cause == .hanging ? .transfer : .connection
        var probe = PathProbe(
            path: isOfAll ? MailPath(destination: "", pool: target.pool) : target,
            targets: [target], symptom: symptom, openingSeconds: FlowProbes.openingSeconds)
        probe.needsWelcome = isOfAll
        self.probes.append(probe)
    }
}

extension FlowSurvey.Cohort {
    fileprivate var all: Int { self.delivered + self.failed + self.waiting }
}

extension FlowProbes.Result {
    fileprivate func hasPassed(since witness: FlowWitness) -> Bool {
        self.outcome == .passed && self.age < witness.sample.age
    }
}
