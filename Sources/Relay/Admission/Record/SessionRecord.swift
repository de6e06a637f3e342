// SessionRecord.swift - what an `AdmissionSession` notes of a message for the history.
//
// See       RecordedFields; RefusalRecorder.

package import MailPolicy
import NIOCore
import NodeAPI
import Primitives
package import SMTP
import Settings

extension AdmissionSession {
    /// Forgets the header fields that have been read so far.
    func beginRecording(hasHeader: Bool = true) {
        self.tagger.begin(self.policy.tags)
        self.recorded.begin(
            keepingSubject: hasHeader && self.policy.keepsSubjects(of: self.principal))
    }

    /// Adds the Message-ID, From and the subject to the message's facts.
    func noteHeader(
        of client: any AdmissionClient, _ trace: ClientTrace, in message: inout ReceivedMessage
    ) {
        if !client.putMessageID(into: &self.messageFacts) { self.messageFacts.removeAll() }
        let sender = message.envelope.sender
        // Without a header, all that was read is body.
        if message.added.contains(.emptyLine) { self.beginRecording(hasHeader: false) }
        let added =
            message.added.contains(.from)
            ? trace.fields.author(sender: message.author?.from ?? sender) : nil
        if message.envelope.facts.isEmpty {
            self.noteFields(in: &self.messageFacts, sender: sender, addedFrom: added)
            message.envelope.facts = self.messageFacts
            return
        }
        self.messageFacts.withBytes(of: .messageID) {
            if !$0.isEmpty { message.envelope.facts.set(.messageID, bytes: $0) }
        }
        self.noteFields(in: &message.envelope.facts, sender: sender, addedFrom: added)
    }

    /// The same for the header that the filters have left.
    func noteHeader(_ header: ByteBuffer, in envelope: inout Envelope) {
        self.beginRecording()
        header.withUnsafeReadableBytes { self.recorded.scan($0) }
        header.withUnsafeReadableBytes { self.tagger.scan($0) }
        envelope.facts[bytes: .authorName] = nil
        self.noteFields(in: &envelope.facts, sender: envelope.sender, addedFrom: nil)
    }

    private func noteFields(in facts: inout Facts<MessageFact>, sender: String, addedFrom: String?)
    {
        if var addedFrom {
            addedFrom.withUTF8 { self.recorded.supply(from: UnsafeRawBufferPointer($0)) }
        }
        self.recorded.put(into: &facts, sender: sender)
        self.tagger.put(into: &facts)
        if self.givenSender != sender, !self.givenSender.isEmpty {
            facts[text: .givenSender] = self.givenSender
        }
    }

    /// An SMTP client was refused, by admission or by the protocol.
    ///
    /// - Parameter isByFilter: a filter has refused what admission had accepted.
    package func record(_ refusal: RefusalRecord, of principal: Principal, isByFilter: Bool) {
        guard self.policy.keepsHistory, let reply = Reply(summary: refusal.reply) else { return }
        var envelope = Envelope(sender: refusal.sender, recipients: [], user: principal.user)
        var addresses = [refusal.recipient ?? ""]
        if refusal.subject == .message {
            addresses = refusal.recipients.map(\.address)
            envelope.facts[text: .messageID] = refusal.messageID
            if refusal.isNotKept { envelope.facts[number: .isNotKept] = 1 }
            self.recorded.put(into: &envelope.facts, sender: refusal.sender)
        }
        if !principal.mayRelay { addresses.removeAll { !self.isOwn($0) } }
        guard let first = addresses.first else { return }
        let record: @Sendable () -> Void = { [service = self.service, addresses, envelope] in
            service.record(addresses.map { ($0, reply) }, of: envelope, by: principal)
        }
        // A stranger's refusal is recorded only for a known recipient, and not for guessed names.
        let recipient = Recipient(address: first)
        if principal.mayRelay || refusal.subject == .message || isByFilter
            || self.isKnownLocally(recipient)
        {
            return record()
        }
        self.service.verifier?.ifKnown(self.question(about: recipient), record)
    }

    private func isOwn(_ address: String) -> Bool {
        let decision = self.policy.relay.decide(Recipient(address: address), mayRelay: false)
        return decision == .accept(.ours) || decision == .accept(.postmaster)
    }

    /// Whether the settings themselves name the recipient.
    private func isKnownLocally(_ recipient: Recipient) -> Bool {
        Recipient(address: String(recipient.local)).isPostmaster
            || self.policy.recipients?.aliases?.expand(recipient.address)?.applied.isEmpty == false
            || self.policy.served?.names(recipient) == true
    }
}
