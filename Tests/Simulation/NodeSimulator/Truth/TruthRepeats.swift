// TruthRepeats.swift - which message may absorb a repeat, and which must (invariant 23).
//
// The checker learns of an absorption from its event, as an operator would.

import MailQueue
import Primitives
import QueueModel

/// No set or dictionary is iterated.
struct RepeatTruth {
    /// How often the client of each content has repeated it on purpose.
    var deliberate: [UInt64: Int] = [:]
    /// These clients have read their 250.
    var heard: Set<QueueID> = []
    /// The processes of these messages have ended before any reply.
    var cut: Set<QueueID> = []
    /// The log has these reports of replies. Those of lost replies came from open sessions.
    fileprivate var answered: Set<QueueID> = []
    fileprivate var unanswered: Set<QueueID> = []
    /// The repeat that each first copy has absorbed.
    fileprivate(set) var absorbed: [QueueID: QueueID] = [:]
}

extension Truth {
    func take(_ replies: ReplyReport) {
        self.repeats.answered.formUnion(replies.answered)
        self.repeats.unanswered.formUnion(
            replies.unanswered.filter { self.queue.roster.isOpen($0.session) })
    }

    /// Call after each entry, before its other endings of recipients are judged.
    func takeAbsorptions() throws(CodecError) {
        var reader = ByteReader(self.queue.events.records.bytes)
        var message: QueueID?
        while reader.remaining > 0 {
            let kind = try reader.u8()
            if kind == EventRecord.message {
                message = try QueueID(from: &reader)
                _ = try reader.blob()
            }
            _ = try reader.blob()
            var rest = ByteReader(try reader.blob())
            guard kind == EventKind.dropped.rawValue, let message else { continue }
            let details = try EventDetails(from: &rest)
            guard let first = QueueID(text: details.related) else { continue }
            self.absorb(details.recipient, of: message, by: first)
        }
    }

    private func absorb(_ recipient: Int, of queueID: QueueID, by firstID: QueueID) {
        let what = "\(firstID.text) absorbs \(queueID.text)"
        guard let place = self.places[queueID], let firstPlace = self.places[firstID],
            firstPlace < place, self.mail[firstPlace].content == self.mail[place].content
        else { return self.fail(23, "\(what), which does not repeat it") }
        self.mail[place].recipients[recipient].absorber = firstPlace
        self.mail[place].recipients[recipient].isEnded = true
        if let earlier = self.repeats.absorbed.updateValue(queueID, forKey: firstID) {
            return self.check(23, earlier == queueID, "\(what) after \(earlier.text)")
        }
        self.world.note(what)
        self.count(.absorbed)
        let session = firstID.session
        let hasFailed = !self.queue.roster.isOpen(session) && !self.closedInOrder.contains(session)
        self.check(
            23,
            (hasFailed || !self.repeats.heard.contains(firstID))
                && !self.repeats.answered.contains(firstID),
            "\(what), although its reply is not in doubt")
    }

    /// Returns the record that must reach this recipient: its own, or that of its first copy.
    func carrier(of recipient: Int, in record: MailRecord) -> MailRecord {
        record.recipients[recipient].absorber.map { self.carrier(of: recipient, in: self.mail[$0]) }
            ?? record
    }

    /// Whether the queue may have let a duplicate pass uncounted. A first copy that has absorbed a
    /// repeat ignores its Cancel, although that repeat may have been sent or refused too.
    func hidesDuplicates(_ record: MailRecord) -> Bool {
        record.isAbsorbed && (record.wasLeased || !self.repeats.heard.contains(record.queueID))
    }

    /// At the end: if a message was delivered and its reply was lost, its retry has not arrived.
    func checkRetry(_ retry: MailRecord, of first: MailRecord) {
        let isCut =
            self.repeats.cut.contains(first.queueID)
            && retry.queueID.session != first.queueID.session
        // An operator or a time of the sender may start a repeat that would still wait.
        guard isCut || self.repeats.unanswered.contains(first.queueID),
            first.recipients.allSatisfy(\.isDelivered),
            [first, retry].allSatisfy({
                $0.hasFingerprint && !$0.isMeddledWith && !$0.isErased && $0.times == nil
            })
        else { return }
        self.count(isCut ? .retriesAfterCrash : .retriesAfterLostReply)
        self.check(
            23, retry.recipients.allSatisfy { $0.arrivals == 0 },
            "\(retry.queueID.text) is a retry of \(first.queueID.text), and has arrived too")
    }
}
