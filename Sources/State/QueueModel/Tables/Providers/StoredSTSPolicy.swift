// StoredSTSPolicy.swift - the table of the MTA-STS policies that nodes have fetched.
//
// Why       MTA-STS protects only a sender that remembers the policy (RFC 8461 §10.2).
// Never     interprets a policy (`Delivery/TLSPolicy/STSPolicy.swift` has the format), or evicts a
//           valid one of usual size: a flood of domains must not remove another's protection.

import Primitives
import Tables

package struct StoredSTSPolicy: Hashable, Sendable {
    package static let bytesMax = 80 << 10
    package static let secondsMax = 31_557_600

    package let domain: String
    /// How long the queue keeps it.
    package let seconds: Int
    package let bytes: [UInt8]

    package init(domain: String, seconds: Int, bytes: [UInt8]) {
        self.domain = domain
        self.seconds = seconds
        self.bytes = bytes
    }

    func encode(into writer: inout ByteWriter) {
        writer.string(self.domain)
        writer.varint(self.seconds)
        writer.blob(self.bytes)
    }

    init(from reader: inout ByteReader) throws(CodecError) {
        self.domain = try reader.string()
        self.seconds = try reader.count(atMost: Self.secondsMax)
        self.bytes = try reader.blob(atMost: Self.bytesMax)
    }

    var size: Int { self.domain.utf8.count + self.bytes.count }

    /// More than some twenty host names. A few such policies must not fill the table.
    package var isLarge: Bool { self.size > 512 }
}

struct STSPolicyRow: TableRow {
    static let table = Table(
        id: 5, name: "MTA-STS policies", level: FeatureLevel.tables, rowsMax: 200_000,
        kind: .resident(bytesMax: 16 << 20), expires: true, backup: .included)

    var policy: StoredSTSPolicy
    var end = QueueTime.zero

    var key: RowKey { RowKey(self.policy.domain) }
    var expiry: QueueTime? { self.end }
    var evictionOrder: QueueTime? { self.policy.isLarge ? self.end : nil }

    func stored(over old: Self?, in entry: EntryStamp) -> Self? {
        Self(policy: self.policy, end: entry.time + .seconds(self.policy.seconds))
    }

    func encode(into writer: inout ByteWriter) {
        writer.varint(self.policy.seconds)
        writer.blob(self.policy.bytes)
        writer.time(self.end)
    }
}

extension STSPolicyRow {
    init(key: inout KeyReader, from reader: inout ByteReader) throws(CodecError) {
        self.policy = StoredSTSPolicy(
            domain: try key.text(), seconds: try reader.count(atMost: StoredSTSPolicy.secondsMax),
            bytes: try reader.blob(atMost: StoredSTSPolicy.bytesMax))
        self.end = try reader.time()
    }
}

extension ClusterRecords {
    /// Also one that has just expired; the caller reads its time anyway.
    package func policy(of domain: String) -> [UInt8]? {
        guard self.usesTables else { return self.legacy.policies[domain] }
        return self.tables.row(STSPolicyRow.self, RowKey(domain), at: .zero)?.policy.bytes
    }

    package func action(storing policy: StoredSTSPolicy) -> Command.Action {
        .change(TableBatch(put: STSPolicyRow(policy: policy)))
    }
}
