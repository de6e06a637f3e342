// MessageLoader.swift - reads and signs the message of a connection's next transaction.
//
// A transaction must not begin unless its content can follow. Most messages are in memory and need
// at most a signature. A deferred newsletter with an unsubscribe link, for example, needs more:
//
// 1. Its body is read. Of a large body, only the header is read, once for the lease.
// 2. The recipient's feedback headers are written.
// 3. The message is signed together with those headers.
// 4. The signatures and the DNS decide about the return address.
// 5. A large body is opened, so that the connection can stream it.
//
// Threads   confined to its loop. Each connection has one loader.
// See       Docs/Internals/History.md#feedback.

import DKIM
import Feedback
import MailPolicy
import NIOCore
import Networking
import NodeAPI
import Primitives
import QueueModel
import SMTP
import Settings

/// `@unchecked Sendable`: its closures return to its own loop before they use it.
final class MessageLoader: @unchecked Sendable {
    private struct Request {
        let connection: ClientConnection
        let lease: Lease
        /// The position of the batch's first recipient.
        let position: Int
        let isFromPostmaster: Bool
    }

    /// A message up to this size is read as a whole, head and content.
    private static let wholeBytes: UInt64 = 1 << 20
    /// After this time, a lookup for the return address counts as failed.
    private static let lookupTimeout = TimeAmount.seconds(2)

    private let owner: DeliveryLoop
    /// This is set while the connection waits. A step that ends without it has no effect.
    private var request: Request?
    /// A streamed body stays here until the host has answered 354.
    private(set) var opened: OpenedBody?
    /// The feedback headers of the last batch, if it has any.
    private(set) var copy: RecipientFeedback?

    init(_ owner: DeliveryLoop) { self.owner = owner }

    /// Takes the steps for a new batch that need no waiting.
    ///
    /// - Returns: whether its transaction can begin. Otherwise, call `load`.
    func prepare(_ batch: RecipientBatch) -> Bool {
        self.copy = nil
        guard let lease = batch.lease else { return true }
        self.ruleOutSigning(of: lease)
        return lease.body != nil && lease.dkim != nil && !batch.isFromPostmaster
            && self.addFeedback(to: lease, at: batch.positions[0])
    }

    /// Takes the remaining steps, and then calls the connection's `loaded`.
    func load(_ batch: RecipientBatch, for connection: ClientConnection) {
        guard let lease = batch.lease else { unreachable("a probe has no body") }
        self.request = Request(
            connection: connection, lease: lease, position: batch.positions[0],
            isFromPostmaster: batch.isFromPostmaster)
        self.takeNextStep()
    }

    /// Frees the opened body, and ignores the result of a step that is under way.
    func release() {
        self.request = nil
        self.opened = nil
    }

    /// The message as it is sent, with the fields that go in front.
    func content(of lease: Lease, isLMTP: Bool) -> OutgoingBody {
        var outgoing: OutgoingBody
        if let opened = self.opened {
            outgoing = OutgoingBody(
                parts: opened.parts[...], bytes: opened.source.byteCount,
                source: opened.isWhole ? nil : opened.source)
        } else if let body = lease.body {
            outgoing = OutgoingBody(parts: body.parts[...], bytes: body.byteCount, source: nil)
        } else {
            unreachable("a body that nobody has")
        }
        if let author = self.copy?.author {
            let unloaded = outgoing.bytes - outgoing.loadedBytes
            author.rewrite(&outgoing.parts)
            outgoing.bytes = unloaded + outgoing.loadedBytes
        }
        if let copy { outgoing.prepend(copy.fields.bytes) }
        let signatures = if let copy { copy.signatures } else { lease.signatures }
        if let signatures { outgoing.prepend(signatures) }
        if isLMTP {
            outgoing.prepend(ByteBuffer(string: RecipientBatch.returnPath(lease.delivery.sender)))
        }
        return outgoing
    }

    // MARK: - Steps

    /// Begins the first step that is missing. Each step calls this again when it has ended.
    private func takeNextStep() {
        guard let request else { return }
        let lease = request.lease
        let message = lease.delivery.id.message
        if request.isFromPostmaster, lease.makeAuthor(self.owner.routing.postmaster) {
            self.ruleOutSigning(of: lease)
        }
        // A report is changed in memory; `delivery.report_message` bounds its size.
        let isLarge =
            lease.delivery.originalBytes > Self.wholeBytes && !request.isFromPostmaster
        let isFeedbackReady = self.addFeedback(to: lease, at: request.position)
        if let change = self.copy?.undecided { return self.lookUp(change) }
        if !isFeedbackReady, lease.header == nil, isLarge { return self.survey(message) }
        if lease.dkim == nil || !isFeedbackReady, isLarge || lease.body != nil,
            let signer = self.owner.signer
        {
            return self.sign(lease, isChanged: request.isFromPostmaster, by: signer)
        }
        guard lease.body == nil else { return self.finish() }
        guard !isLarge else {
            self.owner.leaseSource.openBody(of: message, on: self.owner.loop) { [self] result in
                switch result {
                case .success(let source): self.readOpening(of: source)
                case .failure(let error): self.finish(.body(error))
                }
            }
            return
        }
        self.owner.leaseSource.readBody(of: message, on: self.owner.loop) { [self] result in
            switch result {
            case .success(let body):
                lease.body = body
                self.takeNextStep()
            case .failure(let error): self.finish(.body(error))
            }
        }
    }

    private func finish(_ failure: SigningFailure? = nil) {
        let connection = self.request.take()?.connection
        connection?.loaded(failure)
    }

    /// Reads the first chunk before MAIL, so an unreadable body starts no transaction. The header
    /// in that chunk also shows whether the message needs SMTPUTF8.
    private func readOpening(of source: BodySource) {
        guard self.request != nil else { return }
        source.next(on: self.owner.loop) { [self] result in
            guard let lease = self.request?.lease else { return }
            switch result {
            case .success(let piece):
                self.opened = OpenedBody(
                    source: source, parts: [source.head, piece.bytes], isWhole: piece.isLast)
                lease.start =
                    Array(source.head.readableBytesView)
                    + piece.bytes.readableBytesView.prefix(SenderText.Limit.headerBytes)
                self.finish()
            case .failure(let error): self.finish(.body(error))
            }
        }
    }

    // MARK: - Signatures

    /// Spares the wait if it is known without reading the message that it stays unsigned.
    private func ruleOutSigning(of lease: Lease) {
        guard lease.dkim == nil, case let signing = lease.signing, signing.addedFields.isEmpty
        else { return }
        let signer = self.owner.signer
        let obstacle =
            signer == nil ? .noKey : signer?.obstacle(for: lease.delivery.origin, signing)
        lease.dkim = obstacle?.rawValue
    }

    private func sign(_ lease: Lease, isChanged: Bool, by signer: some MessageSigner) {
        var job = Signer.Job(lease.delivery, lease.signing)
        if !job.signing.addedFields.isEmpty {
            job.obstacle = signer.obstacle(for: lease.delivery.origin, job.signing)
        }
        if let copy, let plan = lease.plan, let header = lease.header {
            job.added = copy.fields.signed
            job.isPersonal = plan.hasLinks(header)
        }
        let loop = self.owner.loop
        let choosesKeys = job.obstacle == nil
        let answer: Signer.Answer = { result in
            loop.execute { self.signed(result, hasChosenKeys: choosesKeys) }
        }
        if isChanged, let body = lease.body {
            signer.sign(job, changedTo: body, answer)
        } else {
            signer.sign(job, body: lease.body, answer)
        }
    }

    private func signed(_ result: Result<Signatures, SigningFailure>, hasChosenKeys: Bool) {
        guard let lease = self.request?.lease else { return }
        switch result {
        case .success(let signatures):
            lease.dkim = signatures.choice.text
            let author: Author? =
                if case .success(let known) = signatures.author { known } else { nil }
            if hasChosenKeys { lease.signedWith = (signatures.choice, author) }
            lease.signatures = signatures.fields.readableBytes == 0 ? nil : signatures.fields
            if lease.plan != nil {
                lease.signers = signatures.choice.keys
                self.completeCopy(of: lease)
            }
            self.takeNextStep()
        case .failure(let failure): self.finish(failure)
        }
    }

    // MARK: - Feedback headers

    /// Takes the steps that need no waiting.
    ///
    /// - Returns: false while the header must be read, the copy signed, or the DNS asked.
    private func addFeedback(to lease: Lease, at position: Int) -> Bool {
        guard let plan = lease.plan else { return true }
        if lease.header == nil, let body = lease.body { lease.header = HeaderSurvey(body) }
        guard let header = lease.header else { return false }
        if self.copy == nil, plan.forwarding != nil {
            self.copy = self.forwardedCopy(of: lease, at: position, plan, header)
        }
        if self.copy == nil {
            let (index, recipient) = lease.delivery.recipients[position]
            let fields = plan.fields(
                for: recipient, at: index, header: header, now: SystemClock.wallTime(),
                writer: self.owner.feedbackCache.writer(for: plan.rules))
            self.copy = RecipientFeedback(fields: fields)
        }
        if self.copy?.isComplete == true { return self.copy?.undecided == nil }
        guard lease.dkim != nil, lease.signatures == nil || !plan.hasLinks(header) else {
            return false
        }
        self.completeCopy(of: lease)
        return self.copy?.undecided == nil
    }

    /// Returns nil if this recipient gets the incoming message as it is.
    private func forwardedCopy(
        of lease: Lease, at position: Int, _ plan: FeedbackHeaders, _ header: HeaderSurvey
    ) -> RecipientFeedback? {
        let (index, recipient) = lease.delivery.recipients[position]
        guard let forwarding = plan.forwarding, lease.host.hop?.settings.scheme != .lmtp,
            let fields = plan.forwardedFields(
                for: recipient, at: index, header: header, now: SystemClock.wallTime(),
                writer: self.owner.feedbackCache.writer(for: plan.rules))
        else { return nil }
        let domain = plan.rules.settings.feedback.domainOfForwardedMail
        var copy = RecipientFeedback(fields: fields)
        copy.returnAddress = fields.returnAddress(at: domain)
        if index >= forwarding.rewrittenStart, copy.returnAddress != nil {
            let isAdded = lease.signing.addedFields.contains { $0.name.lowercased() == "reply-to" }
            copy.author = ForwardedAuthor(returnDomain: domain, setsReplyTo: !isAdded)
        }
        return copy
    }

    /// Call while the lease has the signatures that fit this copy.
    private func completeCopy(of lease: Lease) {
        guard var copy = self.copy.take(), let plan = lease.plan else { return }
        copy.isComplete = true
        copy.signatures = lease.signatures
        if plan.mayReplaceSender, lease.host.hop?.settings.isDirect != false,
            let author = lease.header?.author,
            let domain = self.owner.feedbackCache.returnDomain(for: plan, author: author)
        {
            let change = SenderChange(
                author: author, sender: lease.delivery.sender, returnDomain: domain,
                keys: lease.signers)
            copy.apply(
                change, isSafe: self.owner.feedbackCache.isSafe(change, at: SystemClock.bootTime()))
        }
        self.copy = copy
    }

    /// Asks the DNS whether the sender may be replaced.
    private func lookUp(_ change: SenderChange) {
        let loop = self.owner.loop
        let names = change.names
        let promises = names.map { _ in loop.makePromise(of: [String]?.self) }
        // A promise keeps its first value.
        let timer = loop.scheduleTask(in: Self.lookupTimeout) {
            for promise in promises { promise.succeed(nil) }
        }
        for (name, promise) in zip(names, promises) {
            self.owner.names.texts(name, loop) { result in
                let texts = try? result.get()  // whatever the cause, the answer is unknown
                loop.execute { promise.succeed(texts) }
            }
        }
        let all = EventLoopFuture.whenAllSucceed(promises.map(\.futureResult), on: loop)
        all.whenSuccess { found in
            timer.cancel()
            var answers: [String: [String]] = [:]
            for (name, texts) in zip(names, found) { answers[name] = texts }
            let isSafe = self.owner.feedbackCache.decide(
                change, answers, at: SystemClock.bootTime())
            self.copy?.apply(change, isSafe: isSafe)
            self.takeNextStep()
        }
    }

    /// Reads the header of a message that is not in memory.
    private func survey(_ message: QueueID) {
        Task { [leases = self.owner.leaseSource, loop = self.owner.loop] in
            do throws(SigningFailure) {
                var reader = try await MessageReader(message, body: nil, from: leases, on: loop)
                let header = try await reader.survey()
                loop.execute {
                    self.request?.lease.header = header
                    self.takeNextStep()
                }
            } catch {
                loop.execute { self.finish(error) }
            }
        }
    }
}
