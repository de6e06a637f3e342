// AuditService.swift - reads the audit log.
//
// Limits    one request looks at `searchRows` rows, and then returns where it has got to.

import API
package import Cluster
import HTTPServer
import MailQueue
import NodeAPI
import Primitives
import QueueModel
import Tables

package final class AuditService: Sendable {
    private static let searchRows = 20_000

    let node: NodeAccess

    package init(_ node: NodeAccess) {
        self.node = node
    }

    func auditLog(_ query: AuditQuery) async throws -> AuditDocument {
        var after = try query.start()
        // Fails while the node has no state that it may show.
        try await self.node.readLastKnown { _, _ in }
        if after == nil { _ = await self.node.tryReadBarrier() }
        let oldest = query.sinceMilliseconds.map(WallTime.init(millisecondsAgo:))
        let limit = query.limit ?? AuditQuery.usualLimit
        let key = await self.node.addressKeys(of: AddressKeys.cluster).first
        let hashed = key.map { AddressScanner.replacing(in: query.text ?? "", by: $0.token) }
        var (answer, searched) = (AuditDocument(), 0)
        repeat {
            let page = try await self.node.tables.page(
                AuditRow.self, after: after, limit: AuditQuery.limitMax)
            for row in page.rows.map(\.row) {
                if let oldest, row.time < oldest { return answer }
                guard query.matches(row, hashedText: hashed) else { continue }
                guard answer.entries.count < limit else {
                    answer.next = answer.entries.last?.id
                    return answer
                }
                answer.entries.append(AuditDocument.Entry(row))
            }
            (after, searched) = (page.next, searched + AuditQuery.limitMax)
        } while after != nil && searched < Self.searchRows
        answer.next = after?.bytes.hexDigits
        return answer
    }
}

extension AuditQuery {
    fileprivate func start() throws(APIError) -> RowKey? {
        guard let after else { return nil }
        let digits = after.compactMap(\.hexDigitValue)
        guard digits.count == 32, after.utf8.count == 32 else {
            throw .invalid("after takes the `next` of a page, or an entry's id")
        }
        let bytes = stride(from: 0, to: digits.count, by: 2).map { (index: Int) -> UInt8 in
            let high: Int = digits[index] << 4
            return UInt8(high | digits[index + 1])
        }
        return RowKey(bytes: bytes)
    }

    fileprivate func matches(_ row: AuditRow, hashedText: String?) -> Bool {
        func has(_ part: String?, _ texts: @autoclosure () -> [String]) -> Bool {
            guard let part = part?.lowercased() else { return true }
            return !part.isEmpty && texts().contains { $0.lowercased().contains(part) }
        }
        if let by, by.isEmpty || (by != row.by && by != row.keyID) { return false }
        // Entries have domains as A-labels.
        let spellings: [String?] =
            self.text.map { [$0, DomainName.ascii($0) ?? $0, hashedText ?? $0] } ?? [nil]
        return has(self.action, [row.action])
            && spellings.contains { has($0, [row.summary] + row.facts.map(\.value)) }
    }
}

extension AuditDocument.Entry {
    fileprivate init(_ row: AuditRow) {
        self.init()
        (self.id, self.time, self.by) = (row.key.bytes.hexDigits, row.time.rfc3339, row.by)
        self.keyID = row.keyID.nilIfEmpty
        self.client = IPAddress(row.client) == nil ? nil : row.client
        (self.node, self.action, self.summary) = (row.node, row.action, row.summary)
        self.details = .object(row.facts.map { JSON.Member(name: $0.name, value: .text($0.value)) })
    }
}
