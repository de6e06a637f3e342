// SavedMessage.swift - a queued message in the form in which a backup stores it.
//
// A backup is restored into a new cluster, where the old cluster's holders, leases and sessions
// have no meaning. A saved message therefore omits them, and has only its unfinished recipients,
// each with a simple state.
//
// For example, one recipient of a message is delivered, one is deferred and one is being sent. The
// saved message omits the first recipient. The second is `waiting`. The third is `inFlight`, which
// tells the restore that the next host may already have the message.
//
// Format    queue id, varint order, varint stamp, u8 flags, bool noticed, varint recipients, the
//           static part, then for each recipient its destination, u8 state and any verdict.
//           Before the state of a moved or limited recipient stand u8 5 and its `Steering`.
// See       Restoring.swift; Docs/Internals/Formats.md, "Backups".

package import Primitives
package import QueueModel
package import SMTP
package import Spool

package struct SavedMessage: Equatable, Sendable {
    package enum State: Hashable, Sendable {
        case waiting
        /// It was leased, so the next host may have it.
        case inFlight
        case held
        /// Held, with its last reply, such as a filter's reason.
        case heldAfter(Verdict)
        /// It must not be delivered, and the sender has not been told yet.
        case failed(Verdict)

        package var isHeld: Bool {
            switch self {
            case .held, .heldAfter: true
            case .waiting, .inFlight, .failed: false
            }
        }
    }

    package var id: QueueID
    /// The message has only its unfinished recipients, and no holders.
    package var message: Enqueue
    /// Each recipient has one state.
    package var states: [State]
    /// The index of the log entry that enqueued it.
    package var order: UInt64
    var stamp: UInt64
    var flags: MessageFlags
    var isNoticed: Bool
    /// By position, for the recipients that are moved or limited.
    var steerings: [Int: Steering] = [:]

    private static let steeringMark: UInt8 = 5

    /// Fails every recipient. The caller stores a placeholder of this size and digest as the body.
    package mutating func loseBody(placeholder: BodyReceipt) {
        self.message.receipt = placeholder
        self.states = self.states.map {
            if case .failed = $0 { $0 } else { .failed(MailQueue.lostBody) }
        }
    }

    /// Keeps the message's age in a queue whose time is later by `duration`.
    package mutating func postdate(by duration: Duration) {
        self.stamp = (QueueTime(milliseconds: self.stamp) + duration).milliseconds
    }

    mutating func add(_ recipient: Recipient, _ destination: String, _ state: State) {
        self.message.envelope.recipients.append(recipient)
        self.message.destinations.append(destination)
        self.states.append(state)
    }

    package func encode(into writer: inout ByteWriter) {
        self.id.encode(into: &writer)
        writer.varint(self.order)
        writer.varint(self.stamp)
        writer.u8(self.flags.rawValue)
        writer.bool(self.isNoticed)
        writer.varint(self.states.count)
        StaticPart.encode(self.message, into: &writer)
        for (position, state) in self.states.enumerated() {
            writer.string(self.message.destinations[position])
            if let steering = self.steerings[position] {
                writer.u8(Self.steeringMark)
                steering.encode(into: &writer)
            }
            switch state {
            case .waiting: writer.u8(0)
            case .inFlight: writer.u8(1)
            case .held: writer.u8(2)
            case .failed(let verdict):
                writer.u8(3)
                verdict.encode(into: &writer)
            case .heldAfter(let verdict):
                writer.u8(4)
                verdict.encode(into: &writer)
            }
        }
    }
}

extension SavedMessage {
    package init(from reader: inout ByteReader) throws(CodecError) {
        self.id = try QueueID(from: &reader)
        self.order = try reader.varint()
        self.stamp = try reader.varint()
        self.flags = MessageFlags(rawValue: try reader.u8())
        guard self.flags.isSubset(of: .replicated) else { throw .unknown("flags of a message") }
        self.isNoticed = try reader.bool()
        let count = try reader.count(atMost: Enqueue.recipientsMax)
        guard count > 0 else { throw .outOfRange("recipients") }
        self.message = Enqueue(withoutRecipients: try StaticPart.head(from: &reader))
        guard self.message.receipt.storedBytes <= 1 << 40 else { throw .outOfRange("size") }
        self.states = []
        let recipients = try (0..<count).map { _ throws(CodecError) in
            try StaticPart.recipient(from: &reader)
        }
        for recipient in recipients {
            let destination = try reader.string()
            guard !destination.isEmpty else { throw .outOfRange("destination") }
            var kind = try reader.u8()
            if kind == Self.steeringMark {
                self.steerings[self.states.count] = try Steering(from: &reader)
                kind = try reader.u8()
            }
            let state: State =
                switch kind {
                case 0: .waiting
                case 1: .inFlight
                case 2: .held
                case 3: .failed(try Verdict(from: &reader))
                case 4: .heldAfter(try Verdict(from: &reader))
                case _: throw .unknown("state of a recipient")
                }
            self.add(recipient, destination, state)
        }
    }
}

extension Enqueue {
    init(withoutRecipients head: StaticPart.Head) {
        let receipt = BodyReceipt(
            originalBytes: head.originalBytes, storedBytes: head.storedBytes, digest: head.digest,
            holders: [])
        self.init(
            envelope: head.envelope, destinations: [], receipt: receipt,
            acceptedAt: head.acceptedAt, receivedFrom: head.receivedFrom)
        self.envelope.recipients = []
    }
}
