// BackupCodecTests.swift - no damaged or cut backup passes, and format 1 stays readable.

import MailQueue
import Primitives
import SMTP
import Testing

@testable import Cluster

@Suite("Backup files") struct BackupCodecTests {
    /// One message, saved in format 1. Never regenerate it.
    private static let hex = """
        @HEX@
        """
    private let file: [UInt8] = {
        let digits = Self.hex.compactMap(\.hexDigitValue)
        return stride(from: 0, to: digits.count, by: 2).map {
            UInt8(digits[$0] * 16 + digits[$0 + 1])
        }
    }()

    @discardableResult
    private func decode(_ bytes: [UInt8]) throws -> [BackupRecord] {
        var (rest, records) = (bytes[...], [BackupRecord]())
        var decoder = BackupDecoder { count in
            defer { rest = rest.dropFirst(count) }
            return Array(rest.prefix(count))
        }
        try decoder.forEach { records.append($0) }
        return records
    }

    private func encode(_ records: [BackupRecord]) -> [UInt8] {
        var encoder = BackupEncoder()
        return records.flatMap { encoder.add($0) ?? [] } + encoder.finish()
    }

    @Test func `a file of format 1 is read whole`() throws {
        var found: [String] = []
        for record in try self.decode(self.encode(self.decode(self.file))) {
            switch record {
            case .message(let saved): found += saved.message.envelope.recipients.map(\.address)
            case .content(let bytes): found.append(String(decoding: bytes, as: UTF8.self))
            case .header, .head, .end: break
            }
        }
        #expect(found == ["b@example.org", "Subject: hi\r\n\r\nHello.\r\n"])
    }

    @Test func `every changed, missing or added byte is noticed`() {
        for place in self.file.indices {
            var changed = self.file
            changed[place] ^= 1
            #expect(throws: BackupFault.self) { try self.decode(changed) }
            #expect(throws: place < 8 ? BackupFault.notABackup : .cutShort(offset: place)) {
                try self.decode(Array(self.file[..<place]))
            }
        }
        #expect(throws: BackupFault.self) { try self.decode(self.file + [0]) }
    }

    @Test func `valid checksums do not excuse a wrong body or a repeated message`() throws {
        let records = try self.decode(self.file)
        let other: [BackupRecord] = records.map {
            if case .content(let bytes) = $0 { .content(bytes.reversed()) } else { $0 }
        }
        for wrong in [other, records + records.dropFirst(), Array(records.dropLast())] {
            #expect(throws: BackupFault.self) { try self.decode(self.encode(wrong)) }
        }
    }
}
