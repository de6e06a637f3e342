// MailStream.swift - whether a message is transactional, bulk or a test.
//
// See       Docs/Internals/Delivery.md#streams.

package import Primitives

package enum MailStream: String, Sendable, CaseIterable {
    case transactional, bulk
    /// The message has come with a test key.
    case test

    /// Completes "stream takes …".
    package static let rule = "transactional, bulk or test"
    /// While both wait, this many of a sender's transactional messages go for each bulk one.
    package static let passesPerBulk: UInt8 = 9

    package init(isBulk: Bool, simulation: Simulation?) {
        self = simulation == .all ? .test : isBulk ? .bulk : .transactional
    }

    /// The other stream of real mail.
    package var other: MailStream { self == .bulk ? .transactional : .bulk }
}

/// The stream that a message or its sender has stated, or that its header suggests. Mail without a
/// mark is sent as transactional, but a complaint can stop it. Raw values are stored.
package enum StreamMark: UInt64, Sendable, CaseIterable {
    case transactional = 1
    case bulk = 2

    /// Completes "stream takes …".
    package static let rule = "transactional or bulk"

    /// In any case.
    package init?(label: String) {
        let label = label.lowercased()
        guard let mark = Self.allCases.first(where: { $0.label == label }) else { return nil }
        self = mark
    }

    package var label: String { self == .bulk ? "bulk" : "transactional" }
}

/// How far a message's header shows that it is bulk mail; see `ListFields`. Raw values are stored.
package enum BulkEvidence: UInt64, Sendable {
    /// The mark `bulk` is only a guess from the header. The message may be a password reset.
    case guess = 1
    /// The header proves a mailing.
    case mailingFields = 2
    /// The header proves a mailing, and readers can post to its list.
    case discussion = 3
}

extension Facts<MessageFact> {
    /// The evidence is nil if the header has decided nothing, or if the mail predates level 6.
    package var bulkEvidence: BulkEvidence? {
        get { self[number: .bulkEvidence].flatMap(BulkEvidence.init) }
        set { self[number: .bulkEvidence] = newValue?.rawValue }
    }

    /// Nil: unmarked.
    package var streamMark: StreamMark? {
        get { self[number: .stream].flatMap(StreamMark.init) }
        set { self[number: .stream] = newValue?.rawValue }
    }

    /// The message's own stream counts first, then its sender's, then its list and its header. Call
    /// this again after filters have changed the header.
    ///
    /// - Parameter stated: the stream of the sender's key, user or account.
    package mutating func classify(stated: StreamMark?, header: ListFields) {
        if header.provesMailing {
            self.bulkEvidence = header.takesPosts ? .discussion : .mailingFields
        }
        let certain = stated ?? (self.has(.list) ? .bulk : nil)
        if certain != nil || header.suggestsBulk, !self.has(.stream) {
            self.streamMark = certain ?? .bulk
            if certain == nil, self.bulkEvidence == nil { self.bulkEvidence = .guess }
        }
        if let id = header.listID, header.provesMailing || self.streamMark == .bulk {
            self[text: .listID] = id
        }
    }

    /// A test can be bulk too. Mail from before feature level 5 has no mark, but may name a list.
    package var isBulk: Bool { self.streamMark.map { $0 == .bulk } ?? self.has(.list) }

    package var stream: MailStream {
        MailStream(
            isBulk: self.isBulk, simulation: self[number: .simulation].flatMap(Simulation.init))
    }
}
