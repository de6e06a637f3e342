// SessionContent.swift - an `AdmissionSession` from the content to the queue's verdict.
//
// Order     repair, then the author check, then the filters: all see the bytes that leave.
// Durable   nothing before `submit`.

import Logging
import MailPolicy
import Metrics
import Milter
package import NIOCore
import Networking
import NodeAPI
import Primitives
package import SMTP

extension AdmissionSession {
    /// Asks whether the content may follow.
    package func begin() {
        if let chain = self.filters { return self.askFiltersBeforeContent(chain) }
        let refusal = self.openContent()
        self.client?.answerBegin(refusal)
    }

    /// Also for the second copy that a repair writes.
    func openContent() -> AdmissionRefusal? {
        switch self.openSink(resume: self.onRoom) {
        case .failure(let refusal): return refusal
        case .success(let sink):
            self.sink = sink
            self.hasCheckedUpload = false
            self.beginRecording()
            self.marks = RepeatMarks()
            self.authors = self.principal.sendingAccount.flatMap { AuthorCheck($0) }
            self.placeholder = self.principal.keyAccount == nil ? nil : PlaceholderSearch()
            return nil
        }
    }

    func openSink(resume: @escaping () -> Void) -> Result<any MessageSink, AdmissionRefusal> {
        guard self.hasMemoryForMessage else { return .failure(.memory) }
        switch self.service.intake.open(on: self.loop, resume: resume) {
        case .success(let sink): return .success(sink)
        case .failure(let refusal): return .failure(.queue(refusal))
        }
    }

    /// - Parameter piece: as a `ContentReader` gives it; nil after the last, if there are filters.
    package func append(_ piece: ByteBuffer?) {
        guard let sink = self.sink else { return }
        if self.noteReport(piece) {
            if let piece {
                self.authors?.scan(piece)
                self.marks.scan(piece)
            }
            if self.placeholder != nil {
                piece?.withUnsafeReadableBytes { _ = self.placeholder?.scan($0) }
            }
            if !self.recorded.isDone {
                let count = self.client?.replyToFields
                piece?.withUnsafeReadableBytes { self.recorded.scan($0, replyToFields: count) }
            }
            if !self.tagger.isDone { piece?.withUnsafeReadableBytes { self.tagger.scan($0) } }
            let body = if let filtered = self.filtered { filtered.body(in: piece) } else { piece }
            if let body, !sink.append(body) { self.isFull = true }
        }
        guard !self.countMemory() else { return self.checkShareOfUpload(to: sink) }
        self.abandon()
        self.isOverMemory = true
    }

    func resume() {
        self.isFull = false
        self.repair?.resume()
        self.client?.resumeContent()
    }

    /// Counts the message's memory anew. Returns false if that exceeds the node's limit.
    func countMemory() -> Bool {
        let memory = self.service.memory
        if !memory.hasRoom { self.sink?.shed() }
        let held =
            (self.sink?.heldBytes ?? 0) + (self.filtered?.heldBytes ?? 0) + self.report.heldBytes
        return self.changeMemory(to: held)
    }

    /// Discards the incoming message. Once the queue has it, this only signals that the client no
    /// longer waits.
    package func abandon() {
        self.repair.take()?.cancel()
        self.sink?.abandon()
        self.report.forgetContent()
        (self.sink, self.filtered) = (nil, nil)
        (self.isOverMemory, self.isFull) = (false, false)
        if let queueID = self.reservedID.take() { self.service.intake.release(queueID) }
        if !self.isFinishing { self.releaseMemory() }
    }

    /// The client is told to send again before the verdict has come; see `MessageSink.refuse`.
    package func refusePending() { self.sink?.refuse() }

    private func releaseMemory() {
        guard self.heldBytes > 0 else { return }
        _ = self.changeMemory(to: 0)
    }

    func refuse(_ refusal: AdmissionRefusal) {
        self.abandon()
        self.client?.answerFinish(.failure(refusal))
    }

    /// The content is complete.
    package func finish(_ message: ReceivedMessage) {
        guard let client = self.client else { return self.abandon() }
        if self.filtered != nil { self.append(nil) }
        if self.isOverMemory { return self.refuse(.memory) }
        guard let sink = self.sink else { unreachable("a message ends without a body") }
        self.isFull = false
        if self.finishesAsReport(message, in: sink) { return }
        if message.hasLongLine, self.filtered?.header.isTooLarge != true {
            let repair = StoredRepair(message, in: sink, for: self)
            self.repair = repair
            return repair.start()
        }
        let trace = self.trace(message.keyword, of: client)
        var message = message
        if case .passingOn = self.report { message.added.insert(.forwardedTo) }
        if message.added.contains(.from) {
            message.author = self.rewriting.author(for: self.givenSender)
        }
        if let reply = self.refusal(ofAuthors: message, trace) {
            return self.refuse(.account(reply))
        }
        if !message.ownFields.isEmpty {
            do { try self.policy.read(message.ownFields, into: &message.envelope) } catch {
                return self.refuse(error)
            }
        }
        let (principal, time) = (self.principal, SystemClock.wallTime())
        self.marks.finish(message, of: principal, client: client, at: time)
        self.policy.annotate(&message.envelope, of: principal, limit: self.userLimit)
        message.envelope.facts.classify(stated: principal.stream, header: message.lists)
        if self.placeholder.take()?.isFound == true,
            message.envelope.facts.isBulk || message.envelope.facts.has(.list)
        {
            return self.refuse(.placeholder)
        }
        let holdReason = self.holdReason(of: message.envelope)
        self.policy.mergePostmasters(in: &message.envelope)
        if let chain = self.filters, let filtered = self.filtered {
            filtered.holdReason = holdReason
            return self.askFilters(chain, filtered, message, trace)
        }
        self.noteHeader(of: client, trace, in: &message)
        let messageID: PendingMessage.MessageID =
            message.added.contains(.messageID)
            ? .added(time) : .given(self.service.log.logLevel <= .info ? client.messageID : nil)
        var pending = PendingMessage(message.envelope, trace, bytes: message.bytes, messageID)
        (pending.repairs, pending.holdReason) = (message.repairs, holdReason)
        if holdReason != nil || self.reservedID != nil {
            sink.filtered = Filtered(queueID: self.reservedID.take(), holdReason: holdReason)
        }
        self.submit(sink, pending, head: trace.head(of: message, added: message.added, at: time))
    }

    func trace(_ keyword: ProtocolKeyword, of client: any AdmissionClient) -> ClientTrace {
        let helo = client.helo
        if let trace = self.trace, trace.fits(self.principal, helo, keyword) { return trace }
        let trace = ClientTrace(self.principal, helo, keyword, client.details, self.policy)
        self.trace = trace
        return trace
    }

    /// Judges the client's own fields, and the From that we would add.
    private func refusal(ofAuthors message: ReceivedMessage, _ trace: ClientTrace) -> Reply? {
        guard let authors = self.authors.take() else { return nil }
        if !message.added.contains(.emptyLine), let refusal = authors.refusal { return refusal }
        guard message.added.contains(.from) else { return nil }
        let sender = message.author?.from ?? message.envelope.sender
        return authors.refusal(ofSupplied: trace.fields.author(sender: sender))
    }

    // MARK: The queue

    func submit(
        _ sink: any MessageSink, _ given: consuming PendingMessage,
        head: @escaping @Sendable (QueueID) -> ByteBuffer
    ) {
        self.markForwardedReport(&given.envelope)
        let outside = self.outsideTargets(of: given.envelope)
        guard self.rewriteRecipients(of: &given, in: sink) else { return }
        if let outside { self.markForwarding(to: outside, in: &given) }
        if let causes = self.skipping?.causes, !causes.isEmpty {
            given.envelope.markSkipped(causes)
        }
        self.markRoles(in: &given)
        self.askForSuppressionBounce(in: &given.envelope)
        guard let destinations = self.route(&given, in: sink, head: head) else { return }
        let pending = given
        self.isFinishing = true
        self.marks.give(to: sink)
        sink.finish(
            envelope: pending.envelope, destinations: destinations,
            receivedFrom: pending.trace.origin, head: head,
            verdict: { verdict in self.conclude(pending, with: verdict) })
    }

    private func conclude(_ pending: PendingMessage, with verdict: IntakeVerdict) {
        self.sink = nil
        self.isFinishing = false
        self.releaseMemory()
        self.releaseRecipients()
        switch verdict {
        case .refused(.repeated): self.answerReport(about: nil)
        case .refused(let refusal): self.client?.answerFinish(.failure(.queue(refusal)))
        case .repeated(let first):
            self.service.messageLog.info("repeated") { fields in
                pending.describe(id: first.text, of: self.principal, in: &fields)
            }
            self.client?.answerFinish(.success(first))
        case .accepted(let queueID):
            let principal = self.principal
            self.service.meter.accept(from: principal)
            self.service.accepted.increment()
            self.service.acceptedBytes.increment(by: Int64(pending.bytes))
            // Before the answer, after which the client may become another.
            self.service.messageLog.info("accepted") { fields in
                pending.describe(id: queueID.text, of: principal, in: &fields)
                // The client has gone without its answer: it will send the message again.
                if self.client == nil { fields.add(flag: "unconfirmed") }
            }
            if self.client == nil { self.service.intake.noteUnanswered(queueID) }
            if self.keepsAccepted { self.accepted = (pending.envelope, pending.bytes) }
            self.client?.answerFinish(.success(queueID))
        }
    }
}
