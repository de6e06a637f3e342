// Values.swift - queue identifiers and values that other modules also use.

package import Primitives
package import SMTP

/// One delivery: the recipients of one message that share a destination.
package struct DeliveryID: Hashable, Comparable, Sendable {
    package var message: QueueID
    /// Counts from 0 within the message.
    package var index: UInt16
    package init(message: QueueID, index: UInt16) {
        self.message = message
        self.index = index
    }
    package static func < (a: Self, b: Self) -> Bool {
        a.message != b.message ? a.message < b.message : a.index < b.index
    }
}

/// One owed report of a message.
package struct ReportID: Hashable, Comparable, Sendable {
    package var message: QueueID
    /// Counts from 0 within the message; never used twice.
    package var number: UInt16
    package init(message: QueueID, number: UInt16) {
        self.message = message
        self.number = number
    }
    package static func < (a: Self, b: Self) -> Bool {
        a.message != b.message ? a.message < b.message : a.number < b.number
    }
}

/// The content of a pending report. Recipients ended by one command share one report.
package struct OwedReport: Hashable, Sendable {
    package struct Line: Hashable, Sendable {
        package var recipient: Recipient
        package var action: Action
        package var verdict: Verdict
        package var attempts: UInt32
        /// Overrides the reply's status: an expired recipient has 4.4.7 with its last reply. Nil:
        /// use `verdict.reply.enhanced`.
        package var status: EnhancedCode?
        package init(
            recipient: Recipient, action: Action, verdict: Verdict, attempts: UInt32,
            status: EnhancedCode? = nil
        ) {
            self.recipient = recipient
            self.action = action
            self.verdict = verdict
            self.attempts = attempts
            self.status = status
        }
    }
    /// RFC 3464 §2.3.3.
    package enum Action: UInt8, Hashable, Sendable {
        case failed = 1
        case delayed = 2
        case delivered = 3
        case relayed = 4
    }
    /// Who receives the report.
    package enum Kind: UInt8, Hashable, Sendable {
        /// The sender of the original.
        case sender = 1
        /// The postmaster: one of our reports failed (double bounce). No further report follows.
        case postmaster = 2
        /// The sender, together with the other reports of a `BounceGroup`.
        case suppression = 3
    }
    /// At least one.
    package var lines: [Line]
    package var kind: Kind
    package init(lines: [Line], kind: Kind = .sender) {
        self.lines = lines
        self.kind = kind
    }
}

/// Raw values are stored in rows on disk.
package enum DeliveryState: UInt8, Hashable, Sendable, CaseIterable {
    /// Due and not leased.
    case queued = 1
    case leased = 2
    /// Waits for its retry time.
    case deferred = 3
    /// Waits for the operator.
    case held = 4
    /// All its recipients have ended.
    case ended = 5
    /// Waits for the time that its sender has set.
    case scheduled = 6
}

extension Verdict {
    /// A reply is truncated to this many lines, and bytes per line.
    package static let linesMax = 4

    package static let lineBytesMax = 512

    /// The verdict with its reply truncated, identically on all nodes. A command carries one
    /// verdict for each recipient, and log entries are limited in size.
    package var asKept: Verdict {
        var kept = self
        if kept.reply.lines.count > Self.linesMax {
            kept.reply.lines.removeLast(kept.reply.lines.count - Self.linesMax)
        }
        for i in kept.reply.lines.indices where kept.reply.lines[i].utf8.count > Self.lineBytesMax {
            kept.reply.lines[i] = String(
                decoding: kept.reply.lines[i].utf8.prefix(Self.lineBytesMax), as: UTF8.self)
        }
        return kept
    }

    /// Whether `queue bounce` or a standing rule has made this verdict, and no next host.
    package var isOperatorsBounce: Bool {
        self.kind == .failed && self.remoteHost == nil && self.reply.code == 554
            && self.reply.enhanced == EnhancedCode(5, 7, 0)
    }
}
