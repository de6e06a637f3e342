// ChunkFallback.swift - notices that a host fails with BDAT, so that it gets DATA instead.
//
// Some hosts offer CHUNKING but cannot handle it, and mail must not bounce for that reason. For
// example, a host answers a pipelined BDAT with "503 bad sequence". The message is then repeated
// with DATA on a new connection.
//
// See       ClientSession+Chunk.swift; Docs/Internals/Consensus.md#bdat.

import QueueModel
import SMTP
import Throttle

struct ChunkFallback {
    let connection: ClientConnection

    /// The result that replaces a 5yz which BDAT may have caused; nil if `result` stands. The host
    /// then gets DATA, and only its answer to that is judged.
    func retryByData(_ batch: RecipientBatch, after result: ClientResult) -> ClientResult? {
        guard self.connection.isChunked, let reply = result[0].refusal, reply.isPermanent else {
            return nil
        }
        let stage = self.connection.session.refusals[0]
        // It is repeated anyway, and may tell the host's limit of messages on a connection.
        if case .newConnection = result[0], stage == .mail { return nil }
        var classifier = RefusalClassifier(self.connection, batch)
        guard self.mayConcernChunk(classifier.masked(reply, of: 0), at: stage) else { return nil }
        self.connection.owner.hostQuirks.note(
            .breaksChunking, of: self.connection.host, self.connection.owner.now)
        return .all(.newConnection(reply, by: .us))
    }

    /// Whether a refusal is about neither recipient, content, rate nor reputation.
    private func mayConcernChunk(_ reply: MaskedReply, at stage: ClientStage) -> Bool {
        // Otherwise "BDAT is blocked" would pass for a block of our address.
        let text = reply.lenient.summary.lowercased()
        if ["bdat", "chunk", "pipelin"].contains(where: { text.contains($0) }) { return true }
        let answered: ReplyStage = stage == .mail ? .mail : stage == .recipient ? .recipient : .data
        let judgement = self.connection.owner.routing.providers.judge(
            reply, at: answered, provider: self.connection.sendingIP.key.provider, role: .exchanger)
        switch judgement.replyClass {
        case .badMailbox, .inactiveMailbox, .mailboxFull, .badDomain, .messageTooLarge,
            .spamContent, .loop, .rateLimited, .greylisted, .reputationBlock:
            return false
        case .unknown, .protocol, .policyAuth, .temporary, .relayDenied, .tlsRequired: return true
        }
    }

    /// Whether BDAT may have ended the connection. The host then gets DATA.
    func blamesChunk(for failure: ClientFailure) -> Bool {
        let isOrderly =
            failure.speaker == .host
            && (failure.reply.code == 421
                || self.connection.session.refusals[0] != .finalDot
                    && [.mail, .recipient].contains(failure.stage))
        guard self.connection.isChunked, failure.result != nil, !isOrderly else { return false }
        self.connection.owner.hostQuirks.note(
            .breaksChunking, of: self.connection.host, self.connection.owner.now)
        return true
    }
}
