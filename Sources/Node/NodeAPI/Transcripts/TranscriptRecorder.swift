// TranscriptRecorder.swift - where deliveries and sessions hand in the dialogues that are kept.
//
// A provider's support asks what exactly was said, but an event has only the last reply. Whole
// dialogues are too large for the replicated log. So the node that took part keeps each dialogue
// in its own history, and a reader asks all nodes. For example, node b is refused at RCPT, and
// `posthouse trace ID --transcript` on node a then shows the dialogue that b has kept.
//
// Threads   any. No call waits for a disk.
// See       Dialogue, TranscriptStore; Docs/Internals/History.md#transcripts.

import Networking
package import Primitives
package import QueueModel
package import SMTP
import Synchronization

package final class TranscriptRecorder: Sendable {
    /// If this much waits, the history's disk is too slow, and further drafts are given up. An
    /// owner's drafts are given up as soon as it and its party hold more than is still free.
    private static let waitingBytesMax = 32 << 20

    private struct Inbox {
        var drafts: [TranscriptDraft] = []
        var owners = OwnerLedger()
        var wake: (@Sendable () -> Void)?
    }

    private struct Rules {
        let book: RuleBook
        let time: QueueTime
        let readAt: Instant
    }

    private let inbox = Mutex(Inbox())
    private let current = Mutex<Rules?>(nil)
    private let isRuled = Atomic(false)
    private let applied = Atomic<UInt64>(0)

    package init() {}

    /// Whether this node keeps transcripts at all.
    package var isOn: Bool { self.inbox.withLock { $0.wake != nil } }
    package var hasRules: Bool { self.isRuled.load(ordering: .relaxed) }
    package var hasProviderRule: Bool {
        self.hasRules && self.current.withLock { $0?.book.transcribesProvider == true }
    }
    package var appliedIndex: UInt64 { self.applied.load(ordering: .relaxed) }

    // MARK: The node's side

    /// - Parameter wake: must lead to a call of `takeDrafts`.
    package func start(wake: @escaping @Sendable () -> Void) {
        self.inbox.withLock { $0.wake = wake }
    }

    package func noteApplied(_ index: UInt64) {
        self.applied.store(index, ordering: .relaxed)
    }

    /// Call when the rules change, and once a second while `hasRules`.
    package func use(_ book: RuleBook, at time: QueueTime) {
        guard book.hasTranscripts || self.hasRules else { return }
        let isRuled = book.rows.contains { $0.rule.action == .transcribe && time < $0.until }
        let rules = Rules(book: book, time: time, readAt: SystemClock.bootTime())
        self.current.withLock { $0 = isRuled ? rules : nil }
        self.isRuled.store(isRuled, ordering: .relaxed)
    }

    package func takeDrafts() -> [TranscriptDraft] {
        self.inbox.withLock { inbox in
            defer { inbox = Inbox(wake: inbox.wake) }
            return inbox.drafts
        }
    }

    // MARK: Selecting

    /// The rules that select a client's transaction. The envelope may lack recipients.
    package func rules(selecting envelope: Envelope, bytes: UInt64, receivedFrom: String)
        -> [UInt64]
    {
        var mail = MailTraits(envelope, receivedFrom: receivedFrom, bytes: bytes)
        if envelope.sender.isEmpty, envelope.recipients.isEmpty { mail.sender = nil }
        return self.rules(selecting: mail, to: envelope.recipients)
    }

    /// The rules that select the mail for at least one of the recipients, ascending.
    package func rules(selecting mail: MailTraits, to recipients: [Recipient]) -> [UInt64] {
        guard let rules = self.current.withLock({ $0 }) else { return [] }
        let now = rules.time + (SystemClock.bootTime() - rules.readAt)
        var mail = mail
        var found = Set(recipients.isEmpty ? rules.book.transcribes(mail, at: now) : [])
        for recipient in recipients {
            mail.recipient = recipient.address
            found.formUnion(rules.book.transcribes(mail, at: now))
        }
        return found.sorted()
    }

    // MARK: Keeping

    package func keep(_ draft: TranscriptDraft) {
        let wake = self.inbox.withLock { inbox -> (@Sendable () -> Void)? in
            let held = inbox.owners.holding(of: draft.transcript.owner)
            let free = Self.waitingBytesMax - inbox.owners.total
            guard inbox.wake != nil, held.party + held.member < free else { return nil }
            inbox.drafts.append(draft)
            inbox.owners.add(draft.byteCount, to: draft.transcript.owner)
            return inbox.drafts.count == 1 ? inbox.wake : nil
        }
        wake?()
    }

    package func keep(
        _ draft: TranscriptDraft, of delivery: LeasedDelivery, to recipients: [Recipient],
        rules: [UInt64]
    ) {
        let envelope = delivery.envelope
        // Mail of an erased sender still goes to its recipients, but must leave no new trace.
        guard !envelope.facts.has(.senderAfterErasure) else { return }
        var draft = draft
        draft.transcript.name(sender: delivery.sender, recipients, envelope.facts)
        draft.transcript.parties += Set(envelope.hiddenAliases.values).sorted()
        draft.transcript.logIndex = delivery.logIndex
        draft.transcript.id = delivery.id.message
        draft.transcript.attempt = delivery.attempt
        draft.transcript.rules = rules
        var owner = ResourceOwner(account: draft.transcript.account, stream: envelope.facts.stream)
        if envelope.isIncoming {
            let network = IncomingNetwork(receivedFrom: delivery.receivedFrom)
            owner = ResourceOwner(party: .incoming, member: network.description)
        } else if owner.party == .noAccount {
            owner.member = envelope.user ?? delivery.receivedFrom
        }
        draft.transcript.owner = owner
        self.keep(draft)
    }
}
