// DeliveryOutage.swift - finds that the newest mail does not arrive for a reason that concerns us.
//
// A quiet relay has too little mail for statistics. One message that cannot connect may mean a
// dead domain or a closed port 25, and five deferrals may mean one full mailbox. So each failure is
// first attributed (FlowEvidence.swift), and a probe decides what the mail leaves open.
//
// For example, the only message of the night gets no connection to shop.example. The node connects
// to the providers that have last accepted mail, and quits. If one of them answers, only
// shop.example is down. If none answers twice in a row, mail has stopped.
//
// Rule      evidence that may have a harmless explanation gives at most `impaired`. Only confirmed
//           evidence gives `stopped`, which wakes a person. A delivery ends an outage, and so does
//           a probe that passes the step that had failed.
// See       `Threshold.Flow`; OutageRules.swift; FlowProbes.swift.

import API
import MailQueue
import NodeAPI
import Primitives
import SMTP

struct DeliveryOutage {
    static let heldRemedy = ProblemKind.mailHeld.remedy(on: nil)
    static let stuckRemedy = ProblemKind.mailStuck.remedy(on: nil)
    static let failedRemedy = ProblemKind.mailFailing.remedy(on: nil)

    let witnesses: [FlowWitness]
    /// The recipients that have come since the oldest witness.
    let recipients: Int
    let isIncoming: Bool
    /// No harmless cause explains the evidence.
    let isConfirmed: Bool
    /// The evidence is confirmed, and nothing is delivered any more.
    let isTotal: Bool
    /// The failure of this node's own probes, if the outage rests on them.
    let probeFailure: String?

    /// The evidence deserves a warning, but does not change the state of the flow.
    var isSuspicion: Bool { !self.isConfirmed && self.witnesses.areOrdinary }

    var accounts: Set<String> { Set(self.witnesses.map(\.sample.account)) }

    /// Returns the part of the outage that concerns the operator, and not only one of several
    /// accounts. A customer chooses its recipients and may run their hosts, so those hosts'
    /// failures count only together with the failure of a provider that others use.
    func beyondOneAccount(_ evidence: FlowEvidence, _ inputs: FlowInputs) -> DeliveryOutage? {
        guard let account = mostFrequent(self.witnesses.map { ($0.sample.account, $0.recipients) }),
            inputs.hasOthers(than: account)
        else { return self }
        let ofOthers = inputs.recent.controls.filter { $0.account != nil && $0.account != account }
        let shared = Set(ofOthers.map { inputs.provider($0.destination) })
        func isShared(_ domain: String) -> Bool {
            inputs.isNamedProvider(domain) || shared.contains(inputs.provider(domain))
        }
        let hitsOthers =
            self.probeFailure != nil
            || self.witnesses.contains { !$0.isAboutSender && isShared($0.sample.destination) }
        var others = evidence
        others.witnesses.removeAll {
            // An account may have a route of its own.
            let isOwnHost = $0.isRouted ? !self.isTotal : !hitsOthers && $0.cause != .untried
            return ($0.isAboutSender || isOwnHost) && $0.sample.account == account
        }
        guard let rest = OutageRules(others, inputs).outage else { return nil }
        return rest.isConfirmed || !self.isConfirmed ? self : rest
    }

    var finding: StatusReason { self.isConfirmed ? self.reason : self.reason.unconfirmed }

    private var reason: StatusReason {
        let state = mostFrequent(self.witnesses.map { ($0.sample.state, $0.recipients) })
        let mail = self.isIncoming ? "incoming mail" : "mail"
        let share = "for \(self.witnesses.recipients) of \(self.recipients) recent recipients"
        if state == .failed {
            let sentence = "\(mail) has failed \(share)\(self.commonReply ?? "")\(self.probed)"
            return StatusReason(.mailFailing, sentence, remedy: Self.failedRemedy)
        }
        if state == .held {
            let sentence = "\(mail) is held \(share)\(self.commonReply ?? "")"
            return StatusReason(.mailHeld, sentence, remedy: Self.heldRemedy)
        }
        let sentence = "\(mail) is stuck \(share)\(self.commonReply ?? self.silence)\(self.probed)"
        return StatusReason(.mailStuck, sentence, remedy: self.remedyForStuckMail)
    }

    /// The destination for which most of the mail waits.
    private var destination: String? {
        mostFrequent(self.witnesses.map { ($0.sample.destination, $0.recipients) })
    }

    private var remedyForStuckMail: String {
        // The command `why` takes no path of a socket or a folder.
        guard let destination = self.destination, !destination.isEmpty, !destination.contains("/"),
            let witness = self.witnesses.first(where: { $0.sample.destination == destination })
        else { return Self.stuckRemedy }
        let name = providerTitle(destination)
        let code = witness.sample.reply?.enhanced
        let why = "see posthouse why \(shellWord(name))"
        let check: String
        // RFC 3463 §3.5 assigns X.4.3 to a failure of the directory server.
        if witness.cause == .missingDomain || (code?.subject == 4 && code?.detail == 3) {
            check = "check the DNS servers in dns.servers or /etc/resolv.conf"
        } else if witness.cause == .address || witness.cause == .sender {
            check = "fix the problem that the reply describes"
        } else if witness.cause == .untried {
            return why
        } else if witness.isRouted {
            check = "check the next hop \(name)"
        } else if witness.cause == .unreached || witness.cause == .hanging {
            check = "check that the nodes may connect to port 25"
        } else {
            return why
        }
        return "\(check); \(why); after the repair: posthouse queue retry --all"
    }

    func finding(ofAccount name: String) -> StatusReason {
        let finding = self.finding
        var sentence = "account \(name): \(finding.sentence)"
        if let destination = self.destination, QueueFilter.isHop(destination) {
            sentence += "; the next hop is \(providerTitle(destination))"
        }
        return StatusReason(
            .accountFailing, sentence, remedy: finding.remedy
        ).about(.account, name)
    }

    /// Replies differ by the names in them, so the most frequent codes are chosen first.
    private var commonReply: String? {
        let replies = self.witnesses.compactMap { one in
            one.sample.reply.map { ($0.summary, one.recipients) }
        }
        let codes = mostFrequent(replies.map { ($0.prefix(9), $1) })
        return mostFrequent(replies.filter { $0.0.prefix(9) == codes }).map {
            "; most often: \($0.prefix(StatusReason.errorCharactersMax))"
        }
    }

    private var silence: String {
        let tried = self.witnesses.with(.hanging).map { ($0.sample.destination, 1) }
        return mostFrequent(tried).map {
            "; attempts hang without an answer, as at \(providerTitle($0))"
        }
            ?? "; no node is attempting delivery"
    }

    private var probed: String {
        self.probeFailure.map { "; providers that have accepted mail before fail too: \($0)" } ?? ""
    }
}

/// Of equals, the first.
func mostFrequent<Value: Hashable>(_ counted: [(Value, Int)]) -> Value? {
    let counts = Dictionary(counted, uniquingKeysWith: +)
    let most = counts.values.max()
    return counted.first { counts[$0.0] == most }?.0
}
