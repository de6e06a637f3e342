// EventDetails.swift - the kinds of event record, and what one event says about its recipient.
//
// MailQueue's EventRecords.swift describes the format, and writes the records.

package import Primitives
package import SMTP

package enum EventRecord {
    package static let message: UInt8 = 0
    /// Holds the place of an erased event.
    package static let erased: UInt8 = 253
    package static let original: UInt8 = 254
    package static let retry: UInt8 = 255
}

/// What one event adds. A later version may append fields.
package struct EventDetails: Hashable, Sendable {
    /// The recipient's index in the envelope.
    package var recipient = 0
    /// Counts the recipient's events from 1; 0: unknown.
    package var sequence = 0
    /// The number is 0 if the event is not the result of an attempt.
    package var attempt: UInt32 = 0
    package var by = ""
    package var reason = ""
    /// The queue id of a report, of a client's retry, or of the first copy of a retry.
    package var related = ""
    package var verdict: Verdict?
    package var facts = Facts<AttemptFact>()

    package init(by: String = "", reason: String = "") {
        self.by = by
        self.reason = reason
    }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(self.recipient)
        writer.varint(self.sequence)
        writer.varint(UInt64(self.attempt))
        writer.string(self.by)
        writer.string(self.reason)
        writer.string(self.related)
        self.facts.encode(into: &writer)
        writer.bool(self.verdict != nil)
        self.verdict?.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(CodecError) {
        self.recipient = try reader.count(atMost: Enqueue.recipientsMax)
        self.sequence = try reader.count(atMost: .max)
        self.attempt = try reader.varint32()
        self.by = try reader.string()
        self.reason = try reader.string()
        self.related = try reader.string()
        self.facts = try Facts(from: &reader)
        if try reader.bool() { self.verdict = try Verdict(from: &reader) }
    }

    /// A recipient's events are counted up to this number.
    package static let sequenceMax = 8191
}

extension ByteReader {
    /// For facts, which are copied without being checked.
    package mutating func lenientString() throws(CodecError) -> String {
        String(decoding: try self.blob(), as: UTF8.self)
    }
}
