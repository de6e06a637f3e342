// SignatureCache.swift - signatures that further deliveries and retries of a message can use.

import DKIM
import DequeModule
import NIOCore
import Primitives
import Settings

/// What signing adds to a message, and what it was decided from.
struct Signatures: Sendable {
    let author: Result<Author, Unsigned>
    let choice: KeyChoice
    let settings: Settings.DKIM
    /// The DKIM-Signature fields; empty if the message stays unsigned.
    var fields = ByteBuffer()
}

/// Deferred mail has a table of its own, so that mail which leaves at once does not displace it.
struct SignatureCache {
    enum Limit {
        /// Messages; each takes about 1.5 KB.
        static let recent = 4096
        static let deferred = 32_768
    }

    private struct Table {
        let limit: Int
        var rows: [QueueID: Signatures] = [:]
        var order = Deque<QueueID>()

        mutating func store(_ signatures: Signatures, of message: QueueID) {
            guard self.rows.updateValue(signatures, forKey: message) == nil else { return }
            self.order.append(message)
            if self.order.count > self.limit { self.rows[self.order.removeFirst()] = nil }
        }
    }

    private var recent = Table(limit: Limit.recent)
    private var deferred = Table(limit: Limit.deferred)

    subscript(message: QueueID) -> Signatures? {
        self.recent.rows[message] ?? self.deferred.rows[message]
    }

    mutating func store(_ signatures: Signatures, of message: QueueID) {
        self.recent.store(signatures, of: message)
    }

    mutating func keepForRetry(_ message: QueueID) {
        if let signatures = self[message] { self.deferred.store(signatures, of: message) }
    }
}
