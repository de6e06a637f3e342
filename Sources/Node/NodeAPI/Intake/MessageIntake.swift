// MessageIntake.swift - how mail enters the queue, from the first byte to the verdict.
//
// Takes     an envelope, the content in pieces, the head (Received and what else we add).
// Gives     one verdict per message, on the SMTP session's event loop.
// Durable   before `.accepted`: the body on R nodes' disks, the Enqueue committed and applied.
// See       Cluster's Intake and IncomingBody.

package import MailPolicy
package import NIOCore
package import Primitives
package import SMTP

/// The final result of receiving a message.
package enum IntakeVerdict: Equatable, Sendable {
    /// Durably accepted: answer `250 2.0.0 Ok id=<queueID.text>`. Delivery starts when the verdict
    /// callback returns, so write and flush the reply inside it.
    case accepted(QueueID)
    /// Nothing is queued, since the key of `recognize(byKey:)` has already queued this message.
    case repeated(QueueID)
    case refused(IntakeRefusal)
}

/// What the queue must know of a message that has passed filters, or that a rule holds.
package struct Filtered: Equatable, Sendable {
    /// From `MessageIntake.reserve`; nil if no filter has needed it.
    package var queueID: QueueID?
    /// The message is queued on hold.
    package var holdReason: String?

    package init(queueID: QueueID?, holdReason: String?) {
        self.queueID = queueID
        self.holdReason = holdReason
    }
}

/// The entry point for messages; one per node, used from any event loop.
package protocol MessageIntake: ProblemSink {
    /// Why a new SMTP session or transaction must be refused, or nil. Cheap enough for every
    /// command. For `.stopping`, `.unavailable` and `.noCopies`, answer 421 at connect and 451 to
    /// MAIL. For `.full` and `.overQuota`, answer 452 to MAIL.
    var obstacle: IntakeRefusal? { get }

    /// Whether a resource is so short that some owner's mail is refused. Cheap enough for every
    /// command.
    var refusesOwners: Bool { get }

    /// - Parameter answer: called later on `loop`; with nil if the envelope's owner has room.
    func checkShare(
        of envelope: Envelope, receivedFrom: String, on loop: any EventLoop,
        answer: @escaping (IntakeRefusal?) -> Void)

    /// Starts receiving a message's content. Call on `loop`, the SMTP session's event loop.
    ///
    /// - Parameter resume: called on `loop` when reading may go on after `append` answered false.
    /// - Returns: an existential of a class: one witness call per piece of 4 to 64 KiB.
    func open(
        on loop: any EventLoop, resume: @escaping () -> Void
    ) -> Result<any MessageSink, IntakeRefusal>

    /// Adjusts the count of open SMTP sessions, used for status and draining. Callable from any
    /// loop.
    func count(sessions change: Int)

    /// Draws a queue id ahead of its message; see Reservations. Pass it on in `Filtered`, or
    /// `release` it.
    ///
    /// - Parameter answer: called later on `loop`; with nil if the node takes no mail now.
    func reserve(on loop: any EventLoop, answer: @escaping (QueueID?) -> Void)

    /// Whether the operator's suppression list is in force. Cheap enough for every command.
    var suppresses: Bool { get }

    /// The host names of the cluster's members, in lower case. Cheap enough for every message.
    var hostnames: [String] { get }

    /// All members end their SMTP greeting with this text, so that they recognize each other.
    var greetingMark: String { get }

    /// The recorder is nil if there is no node.
    var transcripts: TranscriptRecorder? { get }

    /// For mail of a customer.
    ///
    /// - Parameter answer: called later on `loop`; with nil if the address gets such mail.
    func findSuppression(
        of address: String, for mail: SuppressibleMail, on loop: any EventLoop,
        answer: @escaping (SuppressionCause?) -> Void)

    /// - Parameter answer: called later on `loop`, with the refusal if the address is suppressed.
    func findSuppression(
        of address: String, on loop: any EventLoop, answer: @escaping (Reply?) -> Void)

    /// - Parameter answer: called later on `loop`, with whether `user` may send another message.
    func checkLimit(
        _ limit: UserLimit, of user: String, on loop: any EventLoop,
        answer: @escaping (Bool) -> Void)

    /// Tells all connected peers. Callable from any thread.
    func share(_ note: SignInNote)

    /// - Parameter take: gets the peers' notes, on the node's loop.
    func onPeerSignIn(_ take: @escaping @Sendable (SignInNote) -> Void)
    func release(_ queueID: QueueID)

    /// The client of this accepted message had gone before its reply. Call within a second after
    /// the verdict.
    func noteUnanswered(_ queueID: QueueID)

    /// For the cluster's status. A nil value says that SMTP sessions are no longer short.
    func noteSessionShortage(largestOwners: String?)

    /// Tells the status that a client was refused for lack of room for its request.
    func noteShortage(of resource: String, largestOwners: () -> String)
}

extension MessageIntake {
    /// Only a node has a status.
    package func noteSessionShortage(largestOwners: String?) {}
    package func noteShortage(of resource: String, largestOwners: () -> String) {}
}

/// One message's content on its way to the disks. Confined to the SMTP session's event loop.
package protocol MessageSink: AnyObject {
    /// Takes the next piece (CRLF line ends, dots unstuffed); the buffer is handed over.
    ///
    /// - Returns: false when too much is in flight: stop reading the socket until `resume`.
    func append(_ piece: consuming ByteBuffer) -> Bool

    /// Memory retained until the verdict. Each piece retains its whole underlying buffer.
    var heldBytes: Int { get }

    /// Under memory pressure, drops the content cached for the first delivery attempt.
    func shed()

    /// The message's owner has no room. If further content would go to the disk, all content is
    /// discarded instead, and the message gets this refusal. A complete message is not affected.
    func cutOff(with refusal: IntakeRefusal)

    /// Reads the content back before `finish`, one block at a time. Nothing is appended afterwards.
    ///
    /// - Parameter answer: gets nil after the last block. It may be called before this returns, and
    ///   is not called after `abandon` or another `read`.
    func read(block: Int, answer: @escaping (Result<ByteBuffer?, IntakeRefusal>) -> Void)

    /// Puts `bytes` before the content, so that they are compressed with it.
    ///
    /// - Returns: false if both do not fit one block. The bytes must then go into the head.
    func prepend(_ bytes: ByteBuffer) -> Bool

    /// Set before `finish`.
    var filtered: Filtered? { get set }

    /// Call before `finish`, so that the queue can recognize the client's retry.
    func recognize(by fingerprint: Fingerprint)

    /// Call before `finish` to give the message an idempotency key of this name.
    func recognize(byKey name: Fingerprint.Digest)

    /// Submits the complete content. The node allocates the queue id and calls `head` for the
    /// header fields to prepend: Received with the id, and any missing fields. Each line ends in
    /// CRLF. `destinations[i]` is the group of `envelope.recipients[i]` (RouteTable).
    ///
    /// - Parameters:
    ///   - receivedFrom: where it came from, for listings, e.g. `[192.0.2.7]`.
    ///   - verdict: called exactly once, on the SMTP session's loop.
    func finish(
        envelope: Envelope, destinations: [String], receivedFrom: String,
        head: @escaping @Sendable (QueueID) -> ByteBuffer,
        verdict: @escaping (IntakeVerdict) -> Void)

    /// Discards the content after a disconnect or refusal. After `finish` it has no effect: an
    /// accepted message stays accepted even if the client left before the verdict.
    func abandon()

    /// Records that the SMTP session refused its client between `finish` and the verdict. The
    /// client will resend, so a message accepted anyway is cancelled or counted as a possible
    /// duplicate.
    func refuse()
}

extension MessageSink {
    /// A sink without a disk has no space to save.
    package func cutOff(with refusal: IntakeRefusal) {}

    /// A sink without a queue has no earlier messages.
    package func recognize(by fingerprint: Fingerprint) {}
    package func recognize(byKey name: Fingerprint.Digest) {}
}

extension MessageIntake {
    /// Without a cluster, only the node's own settings count.
    package var hostnames: [String] { [] }
    package var greetingMark: String { "" }

    package var transcripts: TranscriptRecorder? { nil }

    /// Only a queue recognizes retries.
    package func noteUnanswered(_ queueID: QueueID) {}

    /// An intake without a queue has nothing to share.
    package var refusesOwners: Bool { false }

    package func checkShare(
        of envelope: Envelope, receivedFrom: String, on loop: any EventLoop,
        answer: @escaping (IntakeRefusal?) -> Void
    ) { answer(nil) }
}
