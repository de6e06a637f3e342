// RowScan.swift - a request for some rows of one table, and the answer.

package import Primitives

package struct RowScan: Equatable, Sendable {
    /// These bound the time for which one scan keeps the file from other work.
    package static let rowsMax = 4096
    /// No row is added to an answer of this size.
    package static let bytesMax = 1 << 20

    package enum Order: Equatable, Sendable {
        case key(prefix: RowKey, after: RowKey?)
        /// Only rows that have an expiry, the earliest first.
        case expiry(after: Position)
        /// Only rows that may be evicted, the earliest first.
        case eviction(after: Position)
    }

    /// A place in the order of expiry or eviction.
    package struct Position: Equatable, Sendable {
        package var time: QueueTime
        /// Orders the rows of one time. Empty: before all of them.
        package var fileKey: [UInt8]

        package init(_ time: QueueTime = .zero, fileKey: [UInt8] = []) {
            (self.time, self.fileKey) = (time, fileKey)
        }
    }

    package let table: UInt8
    package let order: Order
    package let limit: Int

    package init(_ table: Table, _ order: Order, limit: Int = Self.rowsMax) {
        (self.table, self.order) = (table.id, order)
        self.limit = min(max(limit, 1), Self.rowsMax)
    }
}

/// What the file has for a scan.
package struct ScannedRows: Equatable, Sendable {
    package var rows: [SavedRow]
    /// No more rows follow. If false, `rows` is not empty.
    package var isLast: Bool

    package init(rows: [SavedRow] = [], isLast: Bool = true) {
        (self.rows, self.isLast) = (rows, isLast)
    }
}
