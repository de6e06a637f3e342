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
}

/// What a message or its key says of its stream. Mail without a mark is sent as transactional, but
/// a complaint can stop it. Raw values are stored.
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

extension Facts<MessageFact> {
    /// Nil: unmarked.
    package var streamMark: StreamMark? {
        get { self[number: .stream].flatMap(StreamMark.init) }
        set { self[number: .stream] = newValue?.rawValue }
    }

    /// What the message has stated counts first, then its key, then its list and its header.
    package mutating func classify(key: StreamMark?, hasBulkFields: Bool) {
        guard let mark = key ?? (hasBulkFields || self.has(.list) ? .bulk : nil), !self.has(.stream)
        else { return }
        self.streamMark = mark
    }

    /// A test can be bulk too. Mail from before feature level 5 has no mark, but may name a list.
    package var isBulk: Bool { self.streamMark.map { $0 == .bulk } ?? self.has(.list) }

    package var stream: MailStream {
        MailStream(
            isBulk: self.isBulk, simulation: self[number: .simulation].flatMap(Simulation.init))
    }
}
