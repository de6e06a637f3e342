// ServerValues.swift - the limits of a server session, and the values it returns.

package import Primitives

/// Per-session limits.
package struct ServerLimits: Hashable, Sendable {
    /// The default of `messages`.
    package static let strangerMessages = 100_000

    /// Bytes of content (RFC 1870).
    package var messageBytes: UInt64
    /// Recipients of one transaction; at least 100 (RFC 5321 §4.5.3.1.8).
    package var recipients: Int
    /// Accepted messages of one session. `strangerMessages` does not limit a client that may relay.
    package var messages: Int
    /// 5yz replies allowed before the session is ended.
    package var errors: Int
    /// Received fields of one message (RFC 5321 §6.3).
    package var received: Int

    package init(
        messageBytes: UInt64 = 50_000_000, recipients: Int = 1000,
        messages: Int = Self.strangerMessages,
        errors: Int = 20, received: Int = 100
    ) {
        self.messageBytes = messageBytes
        self.recipients = recipients
        self.messages = messages
        self.errors = errors
        self.received = received
    }
}

/// A message whose content is complete, for the queue.
package struct ReceivedMessage: Equatable, Sendable {
    package var envelope: Envelope
    /// Bytes of content.
    package var bytes: UInt64
    package var keyword: ProtocolKeyword
    package var added: AddedFields
    package var hasReplyTo: Bool
    package var lists: ListFields
    /// If `added` has From, and a rule says what it is.
    package var author: AddressRewriting.Author?
    package var repairs: RepairNotes
    /// The driver must apply a `MessageRepair` before it checks or queues the message.
    package var hasLongLine: Bool
    package var ownFields: OwnFields
    /// See `HeaderScanner` for these two.
    package var date: WallTime?
    package var subjectHash: UInt64

    /// - Parameter reader: has read all of the content.
    package init(
        _ envelope: Envelope, _ reader: ContentReader, keyword: ProtocolKeyword, mayRelay: Bool
    ) {
        self.envelope = envelope
        if reader.hasEightBit { self.envelope.eightBit = true }
        self.envelope.waivesTLSPolicy = reader.header.waivesTLSPolicy
        self.bytes = reader.bytes
        self.keyword = keyword
        self.added = AddedFields(missingIn: reader.header, mayRelay: mayRelay)
        self.hasReplyTo = reader.header.hasReplyTo
        self.lists = reader.header.lists
        self.repairs = reader.repairs
        self.hasLongLine = reader.hasLongLine
        self.ownFields = reader.ownFields
        self.date = reader.header.date
        self.subjectHash = reader.header.subjectHash
    }
}

/// A decision that the driver took for a question of the session.
package enum ServerDecision: Equatable, Sendable {
    case go
    /// Accept, using this address instead.
    case goAs(String)
    case fixed(ServerReply)
    case reply(Reply)
    /// A refusal that is not the client's fault, and so does not count as one of its errors.
    case blameless(Reply)
}

/// The SASL mechanisms that a session offers under TLS.
package struct AuthOffer: Equatable, Sendable {
    package static let passwords = AuthOffer(["PLAIN", "LOGIN"])

    /// In upper case.
    package var mechanisms: [String]
    /// The driver gets the raw exchange of PLAIN and LOGIN too, as it does of all others.
    package var isDelegated: Bool

    package init(_ mechanisms: [String], isDelegated: Bool = false) {
        self.mechanisms = mechanisms
        self.isDelegated = isDelegated
    }
}

/// What became of an authentication, or of one step of it.
package enum AuthDecision: Equatable, Sendable {
    case user(String)
    /// The client hears of a success, but gains no name and no right.
    case ignored
    /// Send this to the client, and wait for its response.
    case challenge([UInt8])
    case failed
    /// SCRAM needs a secret, and the cluster has only the hash of this API key.
    case keyWithoutScram
    /// Nothing could be checked: 454.
    case unavailable
    /// Too many failures from this client: reply 421 and close.
    case tooMany

    /// The refusal to send; nil if there is none.
    package var refusal: ServerReply? {
        switch self {
        case .user, .ignored, .challenge: nil
        case .failed: .authFailed
        case .keyWithoutScram: .keyWithoutScram
        case .unavailable: .authUnavailable
        case .tooMany: .tooManyAuthFailures
        }
    }
}

/// Replies by their first digit, for the metrics.
package struct ReplyCounts: Equatable, Sendable {
    package var positive = 0
    package var intermediate = 0
    package var transient = 0
    package var permanent = 0

    package var isEmpty: Bool { self == ReplyCounts() }

    mutating func add(_ code: UInt16) {
        switch code / 100 {
        case 2: self.positive += 1
        case 3: self.intermediate += 1
        case 4: self.transient += 1
        case _: self.permanent += 1
        }
    }
}
