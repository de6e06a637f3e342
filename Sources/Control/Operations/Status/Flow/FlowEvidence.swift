// FlowEvidence.swift - sorts the newest undelivered mail by what its failure says about the relay.
//
// Takes     the samples of a `FlowSurvey`, with the judge's classification and charges.
// Gives     witnesses. Mail that fails for an ordinary reason, such as a full mailbox, is none.
// See       DeliveryOutage, which weighs the witnesses.

import Charges
import MailQueue
import QueueModel
import SMTP
import Throttle

/// One sampled recipient whose mail has not arrived.
struct FlowWitness {
    enum Cause {
        /// The judge attributes the failure to our address, or to our account at a route's host.
        case address
        /// The judge attributes the failure to the sender or its domain.
        case sender
        /// The attempt has failed before MAIL, so a probe can repeat the step that has failed.
        case unreached
        /// An attempt has no result, or has lost its connection.
        case hanging
        /// The DNS says that the domain does not exist.
        case missingDomain
        /// The host reports a temporary fault.
        case deferred
        /// The host asks us to return later.
        case postponed
        /// A provider limits our rate, which is ordinary as long as some mail gets through.
        case limited
        /// The host has refused the mail, perhaps for its content.
        case refused
        /// The mailbox does not exist or is closed. That says something only about a sender's list.
        case badMailbox
        case held
        /// The mail is due, but no node attempts it.
        case untried
    }

    let sample: FlowSurvey.Sample
    let cause: Cause
    let provider: String
    /// The number of recipients that the sample stands for.
    let recipients: Int

    var isRouted: Bool { QueueGroup.isHop(self.sample.destination) }

    /// Whether the sender alone can cause this failure, at any host.
    var isAboutSender: Bool { [.sender, .refused, .held, .badMailbox].contains(self.cause) }

    /// Whether the destination has accepted other mail since this mail came.
    var isOvertaken: Bool { self.sample.sinceDelivery.map { $0 < self.sample.age } ?? false }

    /// Whether the destination has ever accepted mail, as far as this node knows.
    var isKnown: Bool { self.sample.sinceDelivery != nil }
}

extension [FlowWitness] {
    var mailboxes: Int { Set(self.map(\.sample.mailbox)).count }
    /// The number of independent failures. Messages for the same mailbox count as one.
    var messages: Int { Swift.min(self.mailboxes, Set(self.map(\.sample.message)).count) }
    var providers: Set<String> { Set(self.map(\.provider)) }
    var recipients: Int { self.reduce(0) { $0 + $1.recipients } }
    var oldest: Duration { self.map(\.sample.age).max() ?? .zero }

    /// Whether a few rejected messages, or one provider's deferrals, are all the evidence. Every
    /// relay meets such failures, and they hold up no other mail.
    var areOrdinary: Bool {
        let areRejected = self.allSatisfy {
            $0.cause == .refused || $0.cause == .sender && $0.isRouted
        }
        if areRejected { return self.messages < Threshold.Flow.unexplained }
        let deferrals = self.with(.deferred, .postponed, .limited).filter { !$0.isRouted }
        return deferrals.count == self.count && self.providers.count == 1
    }

    func with(_ causes: FlowWitness.Cause...) -> [FlowWitness] {
        self.filter { causes.contains($0.cause) }
    }
}

struct FlowEvidence {
    enum Subject { case outgoing, incoming, account }

    let series: FlowSurvey.Series
    let subject: Subject
    /// The newest mail comes first.
    var witnesses: [FlowWitness] = []
    /// Many samples wait for one pause, and classifying its reply is slow.
    private var limits: [Reply: Bool] = [:]

    init(_ series: FlowSurvey.Series, of subject: Subject, _ inputs: FlowInputs) {
        self.series = series
        self.subject = subject
        for cohort in series.cohorts {
            for (hasFailed, total) in [(true, cohort.failed), (false, cohort.waiting)] {
                let samples = cohort.samples.filter { ($0.state == .failed) == hasFailed }
                for (index, sample) in samples.enumerated() {
                    guard let cause = self.cause(of: sample, inputs) else { continue }
                    // The shares add up to the total.
                    let witness = FlowWitness(
                        sample: sample, cause: cause, provider: inputs.provider(sample.destination),
                        recipients: (total + index) / samples.count)
                    if subject != .incoming || Self.countsForIncoming(witness) {
                        self.witnesses.append(witness)
                    }
                }
            }
        }
    }

    /// Returns whether any mail of this series has been delivered since the witness came.
    func hasMoved(since witness: FlowWitness) -> Bool {
        self.series.delivers(within: witness.sample.age)
    }

    /// Strangers choose what they send, so holding or refusing their mail is no outage.
    private static func countsForIncoming(_ witness: FlowWitness) -> Bool {
        switch witness.cause {
        case .unreached, .hanging, .untried: true
        case .deferred:
            witness.isRouted && witness.sample.reply?.enhanced?.subject != 7
                && witness.sample.replyClass != .greylisted
        case .address: witness.isRouted && witness.sample.stop != nil
        case .sender, .missingDomain, .postponed, .limited, .refused, .badMailbox, .held: false
        }
    }

    private mutating func cause(of sample: FlowSurvey.Sample, _ inputs: FlowInputs)
        -> FlowWitness.Cause?
    {
        switch sample.state {
        case .throttled: return nil
        case .held: return .held
        case .due, .leased, .deferred, .failed: break
        }
        guard let reply = sample.reply else {
            if sample.stop != nil { return .address }
            if sample.state == .failed { return .refused }
            if inputs.isThrottled(sample) { return nil }
            return sample.state == .leased ? .hanging : .untried
        }
        if let stop = sample.stop {
            if self.isLimit(reply) { return Self.cause(ofWait: sample) }
            return stop == .sender ? .sender : .address
        }
        guard let replyClass = sample.replyClass else {
            return Self.cause(ofUnclassified: reply, sample)
        }
        return Self.cause(of: replyClass, reply, sample)
    }

    private mutating func isLimit(_ reply: Reply) -> Bool {
        if let known = self.limits[reply] { return known }
        let judgement = Judgement(of: MaskedReply(reply), at: .unknown)
        let isLimit = judgement.replyClass == .rateLimited && !judgement.alerts
        self.limits[reply] = isLimit
        return isLimit
    }

    private static func cause(
        of replyClass: ReplyClass, _ reply: Reply, _ sample: FlowSurvey.Sample
    )
        -> FlowWitness.Cause?
    {
        let hasFailed = sample.state == .failed
        let isRouted = QueueGroup.isHop(sample.destination)
        switch replyClass {
        case .badMailbox, .inactiveMailbox: return hasFailed ? .badMailbox : nil
        case .mailboxFull, .badDomain, .messageTooLarge: return nil
        case .rateLimited: return Self.cause(ofWait: sample)
        // A route's host does not greylist its own clients.
        case .greylisted: return isRouted ? .deferred : Self.cause(ofWait: sample)
        case .policyAuth, .reputationBlock, .tlsRequired:
            if sample.scope == .message || sample.scope == .recipient { return .refused }
            return sample.scope == .senderDomain ? .sender : .address
        case .relayDenied where isRouted: return sample.scope == .senderDomain ? .sender : .address
        case .relayDenied, .spamContent, .loop, .protocol:
            return isRouted && !hasFailed ? .deferred : .refused
        case .temporary, .unknown:
            // RFC 3463 §3.2 to §3.5 assign the subjects: address, mailbox, system and network.
            let subject = reply.enhanced?.subject
            if subject == 1 || subject == 2 { return nil }
            if hasFailed { return .refused }
            let isFault = isRouted || reply.code == 421 || subject == 3 || subject == 4
            return isFault ? .deferred : .postponed
        }
    }

    /// Greylisting and rate limits are ordinary, unless they last or come from a route's host.
    private static func cause(ofWait sample: FlowSurvey.Sample) -> FlowWitness.Cause? {
        if QueueGroup.isHop(sample.destination) { return .postponed }
        if sample.age >= FlowSurvey.memory { return .deferred }
        return sample.replyClass == .greylisted || sample.scope == .recipient ? nil : .limited
    }

    /// The reply is our own, or a host has given it before the transaction.
    private static func cause(ofUnclassified reply: Reply, _ sample: FlowSurvey.Sample)
        -> FlowWitness.Cause?
    {
        let isRouted = QueueGroup.isHop(sample.destination)
        let (subject, detail) = (reply.enhanced?.subject, reply.enhanced?.detail)
        if subject == 1 && detail == 2 || subject == 4 && detail == 4 {
            return isRouted ? .unreached : .missingDomain
        }
        if subject == 1 || subject == 2 { return nil }
        if subject == 4, detail == 2 { return .hanging }
        if sample.state == .failed, reply.isPermanent { return .refused }
        // A host may give these replies in a transaction too, where no probe gets.
        return reply.code == 421 || subject == 3 ? .deferred : .unreached
    }
}
