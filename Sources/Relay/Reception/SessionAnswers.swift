// SessionAnswers.swift - SMTP as a way in: the session's questions go to admission, and its
// answers become replies.
//
// Never     decides about mail: `AdmissionSession` does.

import Admission
import MailPolicy
import NIOCore
import NodeAPI
import OpenSSL
import Primitives
import SMTP

extension SessionHandler {
    var principal: Principal {
        var principal = Principal(
            smtp: self.caller, user: self.session.user, isTrusted: self.session.isTrusted,
            at: self.rules.listener)
        if let key = self.credential?.key {
            principal.bind(to: key.account, isTest: key.isTest)
            principal.key = key.identity
            principal.keyStream = key.stream
        }
        return principal
    }

    /// The admission, with the rules of the last reload.
    var currentAdmission: AdmissionSession? {
        self.admission?.use(self.shared.currentRules.admission)
        return self.admission
    }

    func askSender(_ address: String) {
        if let reply = self.revocation {
            return self.session.answerSender(.reply(reply), into: &self.out)
        }
        guard let admission = self.currentAdmission else { return }
        var principal = self.principal
        principal.userStream = self.credential.flatMap {
            self.shared.currentRules.signIn.stream(of: $0)
        }
        admission.sender(address, of: principal)
        self.session.asksAboutUnknown = admission.hasFilters
    }

    /// A temporary refusal is given at MAIL instead, where clients expect it.
    func askFiltersBeforeGreeting(_ context: ChannelHandlerContext) {
        self.session.postponeGreeting()
        self.admission?.askAboutConnection { refusal in
            var reply: Reply?
            if let refusal, refusal.reply.isPermanent || refusal.reply.code == 421 {
                reply = refusal.reply
                self.refusalSource = refusal.source
                self.logConnectionRefusal(refusal.reply.summary, reason: "filter", context)
            }
            self.session.greet(
                refusal: reply, mark: self.shared.intake.greetingMark, into: &self.out)
            self.goOn()
        }
    }

    func askFilters(unknown command: String) {
        self.admission?.ask(aboutUnknown: command, of: self.principal) { refusal in
            self.session.answerUnknown(refusal?.reply, into: &self.out)
            self.goOn()
        }
    }

    private func decision(_ refusal: AdmissionRefusal) -> ServerDecision {
        self.refusalSource = refusal.source
        return refusal.decision
    }

    private func decision(_ result: Result<String, AdmissionRefusal>) -> ServerDecision {
        switch result {
        case .success(let address): .goAs(address)
        case .failure(let refusal): self.decision(refusal)
        }
    }
}

extension SessionHandler: AdmissionClient {
    var helo: String { self.session.helo }

    var details: ClientDetails {
        var details = ClientDetails()
        if self.admission?.needsPorts == true, let context = self.context {
            (details.client, details.server) = (
                self.clientPlace(context), self.serverPlace(context)
            )
        }
        details.name = self.frontsName
        details.tls = self.tls.map { ($0.version, $0.cipher, $0.bits) }
        details.certificateSubject =
            self.isNamedByFront ? nil : self.tls?.clientCertificate?.commonName
        details.mechanism = self.session.mechanism
        details.isExtended = self.session.isExtended
        details.senderParameters = self.session.askedSender?.parameters ?? []
        return details
    }

    var messageID: String? { self.session.messageID }

    var replyToFields: Int? { self.session.replyToFields }

    var messageSoFar: ReceivedMessage? { self.session.messageSoFar }

    func putMessageID(into facts: inout Facts<MessageFact>) -> Bool {
        self.session.putMessageID(into: &facts)
    }

    func answerSender(_ result: Result<String, AdmissionRefusal>) {
        self.session.answerSender(self.decision(result), into: &self.out)
        self.goOn()
    }

    func answerRecipient(_ result: Result<String, AdmissionRefusal>) {
        self.session.answerRecipient(self.decision(result), into: &self.out)
        self.goOn()
    }

    func answerBegin(_ refusal: AdmissionRefusal?) {
        self.session.answerBegin(
            refusal.map(self.decision) ?? .go, rewriting: self.admission?.rewriting,
            ownHosts: self.admission?.forbiddenHosts ?? [], into: &self.out)
        self.goOn()
    }

    /// The reply is written and flushed before this returns.
    func answerFinish(_ result: Result<QueueID, AdmissionRefusal>) {
        switch result {
        case .success(let queueID):
            self.session.answerFinish(accepted: queueID.text, into: &self.out)
        case .failure(let refusal):
            self.session.answerFinish(refused: self.decision(refusal), into: &self.out)
        }
        self.transcribe(verdict: result)
        if case .success(let queueID) = result, self.session.hasEndedInput,
            self.admission?.hasFingerprint == true, let context = self.context
        {
            return self.awaitReset(after: queueID, context)
        }
        // The next commands may end another message.
        let endedAt = self.endedAt
        self.goOn()
        guard let waited = self.context.map({ $0.eventLoop.now - endedAt }) else { return }
        self.shared.meters.replied(in: .nanoseconds(waited.nanoseconds))
    }

    /// The client has closed its side before the reply. It may be a script that still reads, or it
    /// may have given up. Only in the second case is the reply answered by a reset. A load balancer
    /// passes that reset on only at the next write, so the reply leaves in two parts.
    private func awaitReset(after queueID: QueueID, _ context: ChannelHandlerContext) {
        let loop = context.eventLoop.assumeIsolated()
        loop.scheduleTask(in: .milliseconds(400)) {
            if let context = self.context, !self.isEnding { self.flush(context) }
            loop.scheduleTask(in: .milliseconds(400)) {
                let wasReset = self.context == nil && !self.session.isClosed
                if wasReset { self.shared.intake.noteUnanswered(queueID) } else { self.goOn() }
            }
        }
        if let start = self.out.readSlice(length: 1) { self.send(start, context) }
    }

    func resumeContent() { if let context = self.context { self.readOn(context) } }
}
