// Tally.swift - the numbers of one row of the statistics.
//
// Format    varint with a bit for each number that is not 0; then those numbers, as varints.

package import Primitives

/// Raw values are stored. All but `deliveryMilliseconds` count recipients.
package enum Measure: Int, Sendable {
    // Events of these kinds, test mail included.
    case accepted = 0
    case delivered, deferred, returned, expired, dropped, suppressed
    case bounced, complained, unsubscribed
    /// Accepted recipients that are simulated. No later measure has test mail.
    case test
    /// Delivered, or returned by a next host.
    case answered
    /// Returned or bounced with "no such mailbox".
    case badMailboxes
    /// Delivered to a provider that reports complaints.
    case reportable
    /// Complaints about such mail.
    case reportedComplaints
    case deliveryMilliseconds

    /// Nil: such events are not counted.
    init?(_ kind: EventKind) {
        switch kind {
        case .accepted: self = .accepted
        case .delivered: self = .delivered
        case .deferred: self = .deferred
        case .returned: self = .returned
        case .expired: self = .expired
        case .dropped: self = .dropped
        case .suppressed: self = .suppressed
        case .bounced: self = .bounced
        case .complained: self = .complained
        case .unsubscribed: self = .unsubscribed
        case .held, .released, .reportSent, .possibleDuplicate, .repeated, .refused: return nil
        case .domainVerified, .domainLost, .accountPaused: return nil
        }
    }
}

package struct Tally: Equatable, Sendable {
    /// The upper ends of the classes of times to delivery, in ms. A last class has no end.
    package static let classEnds: [UInt64] =
        [1, 2, 5, 10, 30, 60, 300, 900, 3600, 14_400, 86_400].map { $0 * 1000 }
    private static let firstClass = Measure.deliveryMilliseconds.rawValue + 1

    private var numbers = SIMD32<UInt64>()

    package init() {}

    package subscript(measure: Measure) -> UInt64 {
        get { self.numbers[measure.rawValue] }
        set { self.numbers[measure.rawValue] = newValue }
    }

    /// Deliveries in each class of `classEnds`, and in the last one.
    package var deliveryTimes: [UInt64] {
        (0...Self.classEnds.count).map { self.numbers[Self.firstClass + $0] }
    }

    /// Its events, of all kinds.
    package var volume: UInt64 {
        var sum: UInt64 = 0
        for index in 0...Measure.unsubscribed.rawValue { sum &+= self.numbers[index] }
        return sum
    }

    package mutating func addDelivery(afterMilliseconds time: UInt64, count: UInt64 = 1) {
        self[.deliveryMilliseconds] &+= time &* count
        var place = 0
        while place < Self.classEnds.count, time > Self.classEnds[place] { place += 1 }
        self.numbers[Self.firstClass + place] &+= count
    }

    package static func += (sum: inout Tally, other: Tally) { sum.numbers &+= other.numbers }

    package func encode(into writer: inout ByteWriter) {
        var present: UInt64 = 0
        for index in 0..<self.numbers.scalarCount where self.numbers[index] != 0 {
            present |= 1 << UInt64(index)
        }
        writer.varint(present)
        while present != 0 {
            writer.varint(self.numbers[present.trailingZeroBitCount])
            present &= present - 1
        }
    }

    /// Adds the numbers that `encode` has written.
    package mutating func add(from reader: inout ByteReader) throws(CodecError) {
        var present = try reader.count(atMost: Int(UInt32.max))
        while present != 0 {
            self.numbers[present.trailingZeroBitCount] &+= try reader.varint()
            present &= present - 1
        }
    }
}
