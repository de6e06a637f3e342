// Work.swift - what a connection carries: batches of leased deliveries, and probes.

import Charges
import DKIM
import Feedback
import MailPolicy
import NIOCore
import NodeAPI
import Primitives
import QueueModel
package import SMTP
import Settings

/// One destination's part of a leased delivery. Confined to its event loop.
final class Lease {
    let delivery: LeasedDelivery
    /// Where it goes, by the routes at the time of the lease.
    let host: NextHost
    private let parts: LeasePartCounter?
    /// The body once it is in memory; freed with the last batch.
    var body: MessageBody?
    /// The first bytes of a streamed body, whose header a refusal may repeat.
    var start: [UInt8] = []
    /// Which keys signed, or why none did; nil until that is decided.
    var dkim: String?
    /// The DKIM-Signature fields and the route's fields, to send in front of the message.
    var signatures: ByteBuffer?
    /// Their keys, if the message gets feedback headers.
    var signers: [KnownKey] = []
    /// The keys that were chosen, and the author for whom they were chosen.
    var signedWith: (choice: KeyChoice, author: Author?)?
    /// The limits of its domains have let it pass.
    var hasDomainTurn = false
    /// Set if each recipient gets a copy of its own.
    let plan: FeedbackHeaders?
    /// Read only with a plan.
    var header: HeaderSurvey?
    /// Batches that are queued or running; the one that makes it 0 ends the lease.
    var batches = 0
    /// A batch has ended without an outcome, so its recipients need another lease.
    var hasReturnedBatch = false
    /// An operator's action is pending, so no further batch may start.
    private(set) var isRecalled = false
    /// It is tried although its smart host refuses all mail.
    var isProbe = false
    var hasReportedRefusal = false
    /// The key of the charge that this lease probes.
    var probedCharge: ThrottleKey?
    /// The mail may not use all addresses of its pool.
    var isConfined = false
    /// The failures to open a connection of which it has a transcript.
    var failedOpenings: [String] = []
    /// The facts of the last of those, for an event without a transaction.
    var failedConnection: Facts<AttemptFact>?
    /// The providers of a smart host's recipients, by envelope index, as far as they are known.
    var providers: [UInt16: String] = [:]

    init(_ leasePart: LeasePart) {
        self.delivery = leasePart.delivery
        self.host = leasePart.nextHost
        self.parts = leasePart.parts
        self.body = leasePart.delivery.body
        self.plan = FeedbackHeaders(leasePart.delivery)
    }

    var signing: Settings.Signing { self.host.hop?.settings.signing ?? .init() }
    var nextHost: String { self.host.name }

    /// Whether its queue group has marks, or is that of another host. Opening a connection ends
    /// only the suspension of the host's plain name, so such a lease must end that of its group.
    var isStray: Bool { self.delivery.destination != self.nextHost }

    /// The class of the last attempt's refusal, if that concerned our address.
    var earlierRefusal: ReplyClass? {
        let earlier = self.delivery.throttling.earlier
        guard let scope = earlier[number: .scope], let kind = earlier[number: .replyClass],
            [ReplyScope.source, .provider].contains(where: { $0.rawValue == scope })
        else { return nil }
        return ReplyClass(rawValue: UInt8(clamping: kind)).flatMap { $0 == .temporary ? nil : $0 }
    }

    /// Whether this is incoming mail, or a report about incoming mail.
    var isIncoming: Bool { self.delivery.work.throttling.sender == Sender.incomingNumber }

    /// Whether the sender must not learn this recipient's address.
    func hidesRecipient(at position: Int) -> Bool {
        self.delivery.work.envelope.hidesRecipient(
            at: Int(self.delivery.recipients[position].index))
    }

    /// Whether the report of success is ours to make, even if the next host offers DSN.
    func reportsSuccess(at position: Int) -> Bool {
        self.delivery.recipients[position].recipient.notify.contains(.success)
            && self.hidesRecipient(at: position)
    }

    /// The attributes that say whose mail it is.
    var senderAttributes: Attributes {
        var mail: Attributes = [.client: String(self.delivery.throttling.sender)]
        mail.setSender(self.delivery.sender)
        return mail
    }

    /// Other destinations have a part of the lease, too.
    var isShared: Bool { self.parts != nil }

    /// - Returns: whether this lease is recalled.
    @discardableResult
    func recall(ifAmong deliveries: Set<DeliveryID>) -> Bool {
        self.isRecalled = self.isRecalled || deliveries.contains(self.delivery.id)
        return self.isRecalled
    }

    /// The lease as another loop takes it over. No batch of it may be running.
    func leasePart(of positions: RecipientBatch.Positions, for host: NextHost) -> LeasePart {
        LeasePart(delivery: self.delivery, nextHost: host, positions: positions, parts: self.parts)
    }

    /// Call after the last batch has finished and its outcomes are submitted.
    ///
    /// - Returns: true if no other destination still holds a part of the lease.
    func leave() -> Bool { self.parts?.leave() ?? true }
}

/// A callout for one recipient; see RecipientProber.
struct Probe {
    let address: String
    /// Called once, on the loop.
    let answer: @Sendable (ProbeAnswer) -> Void
    /// The generation of the `Routing` that has chosen the probe's host.
    var generation = 0
    /// Set if it tests the way to the host, and asks about no recipient.
    var run: ProbeRun?
    /// Empty for a callout. The trial of a route names a sender.
    var sender = ""
}

/// The result of a callout.
package enum ProbeAnswer: Hashable, Sendable {
    case valid
    /// 5yz: the client is to get this reply.
    case invalid(Reply)
    /// The host has answered with 4yz.
    case deferred
    /// The host has answered with 4.2.2: the mailbox is full for now.
    case full
    /// The host has answered with a 5yz that is not about the recipient, or it lacks SMTPUTF8
    /// while another host may get the mail.
    case declined
    case unreachable(Reply)
    /// The answer has not come in time, or the probe was given up.
    case unknown
}

/// The recipients of one lease that travel in one SMTP transaction, or else a probe.
struct RecipientBatch {
    enum Work {
        case mail(Lease)
        /// A probe is boxed, because each step of a delivery copies the batch.
        indirect case probe(Probe)
    }
    /// Indexes into the lease's recipients. A range until recipients are split off.
    enum Positions {
        case range(Range<Int>)
        case list([Int])

        var count: Int {
            switch self {
            case .range(let range): range.count
            case .list(let list): list.count
            }
        }
        subscript(i: Int) -> Int {
            switch self {
            case .range(let range): range.lowerBound + i
            case .list(let list): list[i]
            }
        }
        func part(_ range: Range<Int>) -> Positions {
            switch self {
            case .range(let all):
                .range(all.lowerBound + range.lowerBound..<all.lowerBound + range.upperBound)
            case .list(let all): .list(Array(all[range]))
            }
        }
    }
    let work: Work
    var positions: Positions
    /// Hosts that could not take it in this attempt.
    var tried: [IPAddress] = []
    /// When it came to its destination.
    var arrivedAt = NIODeadline.distantPast
    /// From this time on, it waits for no further host. The first host in `tried` sets it.
    var deadline = NIODeadline.distantFuture
    /// The result if no other host can be tried.
    var lastVerdict: Verdict?
    /// Its last transaction ended with a refusal of MAIL, so no recipient or content is the cause.
    var endedAtMail = false
    /// A host has refused it in this attempt, with 5yz or for a mailbox. No fallback gets it.
    var wasRefused = false
    /// Reconnects after failures caused by the previous connection.
    var restarts = 0
    /// The refusal on a long connection that the next transaction confirms or refutes.
    var doubtedRefusal: Reply?
    /// How often the message was sent to a host as a whole.
    var bodiesSent = 0
    /// Its place among the provider's waiting mail; see ProviderTurns.
    var turn: UInt64 = 0
    /// How many batches were put right before it, although its turn had come.
    var passes: UInt8 = 0
    /// `RouteJudge.lastSuccess` when a connection took it.
    var successBefore: Instant?
    /// A report whose empty sender the host has refused; see PostmasterMail.swift.
    var isFromPostmaster = false

    init(_ work: Work, _ positions: Positions) {
        self.work = work
        self.positions = positions
    }

    var lease: Lease? {
        guard case .mail(let lease) = self.work else { return nil }
        return lease
    }

    /// Whether the current routes send all its recipients to `host`, as the batch is.
    func goes(to host: NextHost, by routing: Routing) -> Bool {
        guard let lease else {
            guard case .probe(let probe) = self.work else { return false }
            return probe.generation == routing.generation
        }
        if lease.host.generation == routing.generation { return true }
        let table = routing.table
        // Its fallbacks may be others now, and need other lease parts.
        guard lease.host.standsInFor == nil, host.hop?.fallback == nil
        else { return false }
        return (0..<self.positions.count).allSatisfy { i in
            let recipient = lease.delivery.recipients[self.positions[i]].recipient
            let client = lease.delivery.client
            guard !table.awaitsProvider(for: recipient, from: client) else { return false }
            let route = table.hop(for: recipient, from: client)?.settings
            let group = QueueGroup(table.destination(for: recipient, from: client))
            return group.host == host.name && lease.signing == route?.signing ?? .init()
                && route?.pool == lease.host.hop?.settings.pool
        }
    }

    /// Whether it has recipients, and all of them are `postmaster` without a domain.
    var isForPostmaster: Bool {
        guard let lease else { return false }
        return (0..<self.positions.count).allSatisfy {
            lease.delivery.recipients[self.positions[$0]].recipient.domain.isEmpty
        }
    }

    /// Creates a batch for a subset of the recipients and counts it in the lease.
    func rest(_ positions: [Int]) -> RecipientBatch {
        var rest = RecipientBatch(self.work, .list(positions))
        rest.tried = self.tried
        rest.arrivedAt = self.arrivedAt
        rest.deadline = self.deadline
        rest.endedAtMail = self.endedAtMail
        rest.wasRefused = self.wasRefused
        rest.lastVerdict = self.lastVerdict
        rest.isFromPostmaster = self.isFromPostmaster
        self.lease?.batches += 1
        return rest
    }

    /// Remembers what decides whether a fallback may get it.
    mutating func noteAnswers(_ result: ClientResult, at stage: ClientStage) {
        self.endedAtMail = result[0].refusal != nil && stage == .mail
        for i in 0..<self.positions.count {
            if case .ownTransaction = result[i] { self.wasRefused = true }
            self.wasRefused = self.wasRefused || result[i].refusal?.isPermanent == true
        }
    }

    /// As MAIL names it.
    func sender(_ postmaster: String) -> String {
        self.isFromPostmaster ? postmaster : self.lease?.delivery.sender ?? ""
    }

    /// As RCPT names it.
    func recipient(_ index: Int, of lease: Lease, _ postmaster: String) -> Recipient {
        var recipient = lease.delivery.recipients[self.positions[index]].recipient
        if recipient.domain.isEmpty { recipient.address = postmaster }
        return recipient
    }

    /// The envelope of its transaction.
    ///
    /// - Parameters:
    ///   - opening: the start of the body, if it is streamed.
    ///   - copy: if the lease has a plan.
    func mail(
        postmaster: String, isLMTP: Bool, opening: OpenedBody?, copy: RecipientFeedback?
    ) -> ClientMail {
        switch self.work {
        case .probe(let probe):
            var mail = ClientMail(
                sender: probe.sender,
                recipients: [Recipient(address: probe.address, notify: .never)])
            mail.utf8 = !mail.hasASCIIAddresses
            mail.isProbe = true
            return mail
        case .mail(let lease):
            let delivery = lease.delivery
            var recipients: [Recipient] = []
            recipients.reserveCapacity(self.positions.count)
            for i in 0..<self.positions.count {
                recipients.append(self.recipient(i, of: lease, postmaster))
                if lease.hidesRecipient(at: self.positions[i]) {
                    recipients[i].notify = recipients[i].notify.ofHiddenRecipient
                }
                guard lease.isIncoming else { continue }
                recipients[i].notify = Backscatter.notify(passingOn: recipients[i].notify)
            }
            var mail = ClientMail(
                sender: copy?.returnAddress ?? self.sender(postmaster), recipients: recipients,
                eightBit: delivery.work.envelope.eightBit, ret: delivery.work.envelope.ret,
                envid: delivery.work.envelope.envid,
                bytes: delivery.originalBytes)
            if self.isFromPostmaster, let body = lease.body { mail.bytes = UInt64(body.byteCount) }
            let signatures = if let copy { copy.signatures } else { lease.signatures }
            mail.bytes += UInt64(signatures?.readableBytes ?? 0)
            mail.bytes += UInt64(copy?.fields.bytes.readableBytes ?? 0)
            if copy?.author != nil { mail.bytes += ForwardedAuthor.growthBytes }
            if isLMTP { mail.bytes += UInt64(Self.returnPath(delivery.sender).utf8.count) }
            mail.isIncoming = lease.isIncoming
            guard delivery.work.envelope.utf8 else { return mail }
            let parts = lease.body?.parts ?? opening?.parts ?? []
            let isWhole = lease.body != nil || opening?.isWhole == true
            mail.utf8 = Self.needsUTF8(mail, parts, isWhole: isWhole)
            return mail
        }
    }

    /// RFC 5321 §4.4: final delivery adds Return-Path. With LMTP, this relay does so.
    static func returnPath(_ sender: String) -> String { "Return-Path: <\(sender)>\r\n" }

    /// Whether an address or the header really needs SMTPUTF8 (RFC 6531 §3.5). A client may declare
    /// it for ASCII mail, which should not fail at a host without the extension. A header that
    /// extends beyond `parts` is assumed to contain UTF-8.
    private static func needsUTF8(
        _ mail: ClientMail, _ parts: [ByteBuffer], isWhole: Bool
    ) -> Bool {
        if !mail.hasASCIIAddresses { return true }
        var newlines = 0
        for part in parts {
            for byte in part.readableBytesView {
                if byte >= 0x80 { return true }
                if byte == 0x0A {
                    newlines += 1
                    if newlines == 2 { return false }
                } else if byte != 0x0D {
                    newlines = 0
                }
            }
        }
        return !isWhole
    }
}
