// RefusalClassifier.swift - classifies a transaction's refusals, and tells the throttle the result.
//
// Takes     the result for each recipient, in order.
// Gives     judgements in which the sender's text has no say; equal replies are judged once.
// See       MaskedReply; Reactions.swift.

import NIOCore
import NodeAPI
import QueueModel
import SMTP
import Throttle

/// The 5yz of a route's host for one recipient.
struct SmartHostRefusal {
    var cause: RefusalCause
    var wording: RouteJudge.Wording
    /// The host has accepted the message for other recipients.
    var isPartial: Bool
}

struct RefusalClassifier {
    private let connection: ClientConnection
    private let batch: RecipientBatch
    /// The reply that holds for all recipients without one of their own.
    private var shared: MaskedReply?
    private var last: (reply: MaskedReply, judgement: Judgement?)?
    /// Whether recipients try another host after a reply about a rate or a block, if known.
    private(set) var movesThrottledMail: Bool?
    /// A refusal has a cause that does not lie with the host, so the host stays in use.
    private(set) var excusesHost = false

    init(_ connection: ClientConnection, _ batch: RecipientBatch) {
        self.connection = connection
        self.batch = batch
    }

    /// - Parameter index: of the recipient in the transaction.
    mutating func judge(_ ending: RecipientEnding, of index: Int) -> Judgement? {
        guard let refusal = ending.refusal, let lease = self.batch.lease else { return nil }
        let reply = self.masked(refusal, of: index)
        if self.last?.reply != reply {
            let heard = self.connection.reactions.handleRefusal(
                reply, at: self.stage(of: index), of: lease)
            self.last = (reply, heard)
        }
        guard var judgement = self.last?.judgement else { return nil }
        // One reply for several recipients does not say which of them it means.
        if judgement.scope == .recipient || judgement.blamesAddress, self.batch.positions.count > 1,
            !self.isOwn(index)
        {
            judgement.scope = .message
        }
        if judgement.isThrottling, self.movesThrottledMail == nil {
            self.movesThrottledMail = self.connection.reactions.handleThrottling(
                refusal, judgement, at: self.stage(of: index), of: self.batch)
        }
        self.excusesHost = self.excusesHost || judgement.blamesMail || judgement.isThrottling
        return judgement
    }

    /// Nil for other replies and hosts, and if the provider is slowed or paused for the refusal.
    mutating func smartHostRefusal(
        in result: ClientResult, of index: Int, _ judgement: Judgement?
    ) -> SmartHostRefusal? {
        guard let refusal = result[index].refusal, refusal.isPermanent,
            self.connection.contact.hostRole != .exchanger, judgement?.concernsSource != true
        else { return nil }
        // A stranger has chosen the sender, so a sender that does not exist is no fault of ours.
        let deniesSender = ["sender-address", "sender-verification"].contains(judgement?.rule)
        if deniesSender, self.batch.lease?.isIncoming == true,
            self.connection.contact.hostRole == .routed,
            self.connection.loader.copy?.returnAddress == nil
        {
            return nil
        }
        let reply = self.masked(refusal, of: index)
        let stage = self.stage(of: index)
        return SmartHostRefusal(
            cause: RefusalCause(
                of: reply, judgement ?? Judgement(of: reply, at: stage), at: stage,
                role: self.connection.contact.hostRole),
            wording: RouteJudge.Wording(reply.lenient), isPartial: result.isTaken)
    }

    mutating func masked(_ reply: Reply, of index: Int) -> MaskedReply {
        let isOwn = self.isOwn(index)
        if !isOwn, let shared, shared.whole == reply { return shared }
        let masked = MaskedReply(reply, hiding: self.senderText(of: index))
        if !isOwn { self.shared = masked }
        return masked
    }

    private func senderText(of index: Int) -> SenderText {
        guard let lease = self.batch.lease else { return SenderText(sender: "", recipients: []) }
        let postmaster = self.connection.owner.routing.postmaster
        let stage = self.connection.session.refusals[index]
        let count = stage == .mail ? 0 : self.batch.positions.count
        let indexes = self.isOwn(index) ? index..<index + 1 : 0..<count
        var text = SenderText(
            sender: self.connection.loader.copy?.returnAddress ?? self.batch.sender(postmaster),
            envid: lease.delivery.envelope.envid,
            recipients: indexes.map { self.batch.recipient($0, of: lease, postmaster) })
        text.keepDomainsToMask()
        text.ownNames = [self.connection.session.options.helo]
        if let address = self.connection.localAddress?.ipAddress {
            text.ownNames.append(address)
        }
        if stage == .body || stage == .finalDot {
            let parts = lease.body?.parts.lazy.flatMap(\.readableBytesView)
            text.add(
                message: parts.map { Array($0.prefix(SenderText.Limit.headerBytes)) } ?? lease.start
            )
        }
        return text
    }

    /// Whether the host has answered for this recipient alone.
    private func isOwn(_ index: Int) -> Bool {
        let refusals = self.connection.session.refusals
        // RFC 2033 §4.2.
        return refusals.isOwn(index) || self.connection.isLMTP && refusals[index] == .finalDot
    }

    private func stage(of index: Int) -> ReplyStage {
        switch self.connection.session.refusals[index] {
        case .mail: .mail
        case .recipient: .recipient
        case .data, .body, .finalDot: self.isOwn(index) ? .recipient : .data
        case .connect, .greeting, .hello, .startTLS, .handshake, .authentication, .idle, .quit:
            .unknown
        }
    }
}
