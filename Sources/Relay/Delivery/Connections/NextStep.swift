// NextStep.swift - what follows for each recipient of a transaction that has ended.

import Primitives
import SMTP
import Throttle

enum NextStep {
    case settle(Verdict)
    /// Try another host. The verdict applies if none is left.
    case move(Verdict)
    /// Retry in the next transaction, together with the other such recipients.
    case nextTransaction
    /// Retry on a new connection, together with the other such recipients. `binding` is a refusal
    /// that keeps them from other addresses if no connection opens.
    case newConnection(binding: Verdict?)
    /// Retry in a transaction that has no other recipient.
    case ownTransaction
}

/// Decides the next step for one recipient from its result.
struct NextStepRules {
    let host: String
    /// Another host may be asked.
    let canMove: Bool
    let canRestart: Bool
    /// The verdict of a host tried earlier in this attempt.
    let earlier: Verdict?

    /// - Parameters:
    ///   - judgement: of the ending's reply, if the host refused.
    ///   - awaitsBetterHost: only a better MX host may fail the recipient.
    func nextStep(
        _ ending: RecipientEnding, _ judgement: Judgement?, movesThrottledMail: Bool,
        awaitsBetterHost: @autoclosure () -> Bool, from origin: @autoclosure () -> ConnectionSource
    ) -> NextStep {
        guard let judgement, let reply = ending.refusal else { return self.nextStep(ending) }
        if judgement.action == .fewerMessages, self.canRestart {
            return .newConnection(binding: nil)
        }
        let origin = origin()
        let deferral = Verdict(.deferred, reply, by: .host, at: self.host)
        if judgement.isThrottling {
            let annotated = origin.annotate(deferral, judgement)
            return movesThrottledMail ? self.moved(annotated) : .settle(annotated)
        }
        if case .failed = ending, awaitsBetterHost() {
            return .move(self.earlier.flatMap { $0.kind == .deferred ? $0 : nil } ?? deferral)
        }
        switch self.nextStep(ending) {
        case .settle(let verdict):
            let annotated = origin.annotate(verdict, judgement)
            return origin.changesFamily(after: judgement) && annotated.kind == .deferred
                ? self.moved(annotated) : .settle(annotated)
        case .move(let verdict): return .move(origin.annotate(verdict, judgement))
        case .newConnection:
            let binds = judgement.replyClass.keepsAddress && judgement.action != .fewerMessages
            return .newConnection(binding: binds ? judgement.annotate(deferral, source: nil) : nil)
        case .nextTransaction: return .nextTransaction
        case .ownTransaction: return .ownTransaction
        }
    }

    func nextStep(_ ending: RecipientEnding) -> NextStep {
        switch ending {
        case .delivered(let reply):
            return .settle(Verdict(.delivered, reply, remoteHost: self.host))
        case .relayed(let reply):
            return .settle(Verdict(.relayed, reply, remoteHost: self.host))
        case .stored(let reply):
            return .settle(Verdict(.stored, reply, remoteHost: self.host))
        case .failed(let reply, let speaker):
            return .settle(Verdict(.failed, reply, by: speaker, at: self.host))
        case .deferred(let reply, let speaker):
            var verdict = Verdict(.deferred, reply, by: speaker, at: self.host)
            // A transaction ends so without the host's word only after its final dot.
            if speaker == .us { verdict.facts[number: .unanswered] = 1 }
            return .settle(verdict)
        case .elsewhere(let reply, let speaker):
            return self.moved(Verdict(.deferred, reply, by: speaker, at: self.host))
        case .unfit(let reply):
            // An earlier host that only deferred may support what this host lacks.
            if let earlier, earlier.kind == .deferred { return self.moved(earlier) }
            return self.moved(Verdict(.failed, reply, by: .us, at: self.host))
        case .nextTransaction: return .nextTransaction
        case .ownTransaction: return .ownTransaction
        case .newConnection(let reply, let speaker):
            if self.canRestart { return .newConnection(binding: nil) }
            return self.moved(Verdict(.deferred, reply, by: speaker, at: self.host))
        }
    }

    private func moved(_ verdict: Verdict) -> NextStep {
        self.canMove ? .move(verdict) : .settle(verdict)
    }
}
