// BackupCodec.swift - backup records as the bytes of a file, and back.
//
// Limits    memory: one record, and when reading, the queue ids.
// See       Docs/Internals/Formats.md, "Backups".

import Charges
import Cluster
import MailQueue
import OpenSSL
import PeerProtocol
import Primitives
import QueueModel
import Spool
import Storage
import Tables

package enum BackupFault: Error, Equatable, Sendable {
    case notABackup
    case newerFormat(UInt32)
    case newerLevel(UInt8)
    case cutShort(offset: Int)
    case damaged(offset: Int)
}

private enum Format {
    static let magic = Array("PSTOBK01".utf8)
    static let version: UInt32 = 1
    /// Only read. It has the layout of format 3.
    static let versionWithTables: UInt32 = 2
    static let laterVersion: UInt32 = 3
    /// Room for the most recipients, each with the longest reply.
    static let payloadBytesMax = 128 << 20

    /// A stopped node's data may be from before the tables, and only format 1 has its lists.
    static func version(at level: UInt8) -> UInt32 {
        level >= FeatureLevel.tables ? Self.laterVersion : Self.version
    }

    enum Kind: UInt8 {
        case header = 1
        case message, head, content, end
        /// The SHA-256 of all earlier bytes.
        case seal
        case rows
    }
}

extension BlockCodec {
    /// Compresses `content`, and passes on one block at a time.
    static func forEachBlock<E: Error>(
        of content: [UInt8], _ body: ([UInt8]) throws(E) -> Void
    ) throws(E) {
        for start in stride(from: 0, to: content.count, by: Self.blockBytesMax) {
            var block: [UInt8] = []
            content[start...].prefix(Self.blockBytesMax).withUnsafeBytes {
                Self.encode($0, into: &block)
            }
            try body(block)
        }
    }
}

package struct BackupEncoder: ~Copyable {
    /// Output is handed on in pieces of at least this many bytes.
    private static let pieceBytes = 128 << 10
    private var output = ByteWriter()
    private var digest = SHA256()

    package init() {}

    /// - Returns: the next bytes of the file, once there are enough.
    package mutating func add(_ record: BackupRecord) -> [UInt8]? {
        var payload = ByteWriter()
        switch record {
        case .header(let header):
            self.output.bytes += Format.magic
            self.output.u32(Format.version(at: header.level))
            header.encode(into: &payload)
            self.put(.header, payload.bytes)
        case .rows(let table, let rows):
            payload.u8(table)
            for (key, value) in rows {
                payload.blob(key.bytes)
                payload.blob(value)
            }
            self.put(.rows, payload.bytes)
        case .message(let message):
            message.encode(into: &payload)
            self.put(.message, payload.bytes)
        case .head(let bytes): self.put(.head, bytes)
        case .content(let bytes): BlockCodec.forEachBlock(of: bytes) { self.put(.content, $0) }
        case .end(let end):
            self.put(.end, [end.rawValue])
            // Failed reads are slow, and the client must not wait in silence.
            if end != .whole { return self.drain() }
        }
        return self.output.count >= Self.pieceBytes ? self.drain() : nil
    }

    /// - Returns: the rest of the file.
    package mutating func finish() -> [UInt8] {
        let rest = self.drain()
        self.put(.seal, self.digest.finish().bytes)
        return rest + self.output.bytes
    }

    private mutating func drain() -> [UInt8] {
        defer { self.output = ByteWriter() }
        self.digest.update(self.output.bytes)
        return self.output.bytes
    }

    private mutating func put(_ kind: Format.Kind, _ payload: [UInt8]) {
        self.output.u8(kind.rawValue)
        self.output.u32(UInt32(payload.count))
        self.output.u32(CRC32C.checksum(payload))
        self.output.bytes += payload
    }
}

/// Checks checksums, the order of records, and each body against the digest of its acceptance.
package struct BackupDecoder: ~Copyable {
    private enum State {
        case start
        case betweenMessages
        case beforeHead(SavedMessage)
        case inBody(SavedMessage, bytes: Int)
    }

    /// Reads that many bytes, or fewer at the end of the file.
    private let read: (Int) throws -> [UInt8]
    private var offset = 0
    private var state = State.start
    private var hasTables = false
    private var fileDigest = SHA256()
    private var bodyDigest = SHA256()
    private var seen: Set<QueueID> = []

    package init(read: @escaping (Int) throws -> [UInt8]) { self.read = read }

    /// Whether a file begins like a backup of any release, even a damaged one.
    package static func recognizes(_ read: (Int) throws -> [UInt8]) rethrows -> Bool {
        try read(Format.magic.count) == Format.magic
    }

    /// The records count only if this returns: the seal is checked last.
    package mutating func forEach(_ body: (BackupRecord) throws -> Void) throws {
        guard try Self.recognizes(self.read) else { throw BackupFault.notABackup }
        self.offset = Format.magic.count
        let start = try self.exactly(4)
        var reader = ByteReader(start)
        let version = try reader.u32()
        self.hasTables = version == Format.versionWithTables || version == Format.laterVersion
        guard version == Format.version || self.hasTables else {
            throw BackupFault.newerFormat(version)
        }
        self.fileDigest.update(Format.magic + start)
        while let record = try self.next() { try body(record) }
        guard try self.read(1).isEmpty else { throw BackupFault.damaged(offset: self.offset) }
    }

    private mutating func exactly(_ count: Int) throws -> [UInt8] {
        let bytes = try self.read(count)
        self.offset += bytes.count
        guard bytes.count == count else { throw BackupFault.cutShort(offset: self.offset) }
        return bytes
    }

    private mutating func next() throws -> BackupRecord? {
        let damage = BackupFault.damaged(offset: self.offset)
        let frame = try self.exactly(9)
        var reader = ByteReader(frame)
        let (kind, length) = (Format.Kind(rawValue: try reader.u8()), Int(try reader.u32()))
        guard let kind, length <= Format.payloadBytesMax else { throw damage }
        let payload = try self.exactly(length)
        guard try reader.u32() == CRC32C.checksum(payload) else { throw damage }
        if kind == .seal, case .betweenMessages = self.state {
            guard self.fileDigest.finish().bytes == payload else { throw damage }
            return nil
        }
        self.fileDigest.update(frame)
        self.fileDigest.update(payload)
        let record: BackupRecord
        do { record = try self.decode(kind, payload) } catch { throw damage }
        if case .header(let header) = record, header.level > FeatureLevel.newest {
            throw BackupFault.newerLevel(header.level)
        }
        return record
    }

    private mutating func decode(
        _ kind: Format.Kind, _ payload: [UInt8]
    ) throws(CodecError) -> BackupRecord {
        var reader = ByteReader(payload)
        switch (self.state, kind) {
        case (.start, .header):
            self.state = .betweenMessages
            return .header(try BackupHeader(from: &reader, hasTables: self.hasTables))
        case (.betweenMessages, .rows) where self.hasTables: return try Self.rows(from: &reader)
        case (.betweenMessages, .message):
            let message = try SavedMessage(from: &reader)
            self.state = .beforeHead(message)
            return .message(message)
        case (.beforeHead(let message), .head) where payload.count <= PeerMessage.headBytesMax:
            self.bodyDigest.reset()
            self.state = .inBody(message, bytes: payload.count)
            return .head(payload)
        case (.inBody(let message, let bytes), .content):
            var content: [UInt8] = []
            let blocks = payload.withUnsafeBytes { BlockCodec.decode($0, into: &content) }
            guard blocks == 1 else { throw .outOfRange("block") }
            self.bodyDigest.update(content)
            self.state = .inBody(message, bytes: bytes + content.count)
            return .content(content)
        case (.beforeHead(let message), .end): return try self.end(message, nil, try reader.u8())
        case (.inBody(let message, let bytes), .end):
            return try self.end(message, bytes, try reader.u8())
        case _: throw .unknown("order of records")
        }
    }

    private static func rows(from reader: inout ByteReader) throws(CodecError) -> BackupRecord {
        let table = try reader.u8()
        let types = ClusterRecords.allTables + [SavedSourcePause.self, SavedWarmUp.self]
        guard let type = types.first(where: { $0.table.id == table }) else {
            throw .unknown("table")
        }
        var rows: [(key: RowKey, value: [UInt8])] = []
        while reader.remaining > 0 {
            let (key, value) = (RowKey(bytes: try reader.blob()), try reader.blob())
            // So that a backup which passes its check can be restored.
            _ = try type.init(key: key, value: value)
            rows.append((key, value))
        }
        return .rows(table: table, rows)
    }

    private mutating func end(
        _ saved: SavedMessage, _ bytes: Int?, _ raw: UInt8
    ) throws(CodecError) -> BackupRecord {
        guard let end = BackupRecord.End(rawValue: raw) else { throw .unknown("end") }
        guard end == .withdrawn || self.seen.insert(saved.id).inserted else {
            throw .outOfRange("a queue id for the second time")
        }
        if end == .whole {
            let receipt = saved.message.receipt
            guard let bytes, bytes == receipt.originalBytes,
                BodyDigest(self.bodyDigest.finish()) == receipt.digest
            else { throw .outOfRange("digest") }
        }
        self.state = .betweenMessages
        return .end(end)
    }
}
