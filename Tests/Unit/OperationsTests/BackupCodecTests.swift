// BackupCodecTests.swift - no damaged or cut backup passes, and format 1 stays readable.

import MailQueue
import Primitives
import QueueModel
import SMTP
import Testing

@testable import Operations

@Suite("Backup files") struct BackupCodecTests {
    /// One message, saved in format 1. Never regenerate it.
    private static let hex = """
        5053544f424b303101000000011f000000e5c9885509722e6578616d706c6501610393e47ff43b5f950105ae
        9294ebaa34ad020002630000006577d9dd030104d601000001fa018602116bcd4dcd623fd440bd15a5c1c485
        13be85199333f8918e9567c6a685289865d59194ebaa34400d61406578616d706c652e6f72670561646d696e
        060d62406578616d706c652e6f72670b6578616d706c652e6f72670003e3000000f21ad75d52656365697665
        643a2066726f6d206c6f63616c686f737420285b3132372e302e302e315d290d0a09627920722e6578616d70
        6c6520776974682045534d545020696420332d310d0a09666f72203c62406578616d706c652e6f72673e3b20
        4672692c2032352044656320323032362031333a33303a3039202b303030300d0a446174653a204672692c20
        32352044656320323032362031333a33303a3039202b303030300d0a4d6573736167652d49443a203c332d31
        2e314d4150504132364e40722e6578616d706c653e0d0a46726f6d3a2061406578616d706c652e6f72670d0a
        0423000000f29b317517000080170000009a2908b45375626a6563743a2068690d0a0d0a48656c6c6f2e0d0a
        050100000052d016a0010620000000de530b866b3378d5572c0fd4c2ed95c99d99db840b62ecc87ce7f31a82
        6b6f805d70c50c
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
            case .header, .rows, .head, .end: break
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

    @Test func `a backup of a higher feature level is not called damaged`() throws {
        guard case .header(var header) = try self.decode(self.file)[0] else {
            Issue.record("the first record is no header")
            return
        }
        for (level, format) in [(3, 1), (4, 3), (5, 3), (6, 3)] as [(UInt8, UInt8)] {
            header.level = level
            let file = self.encode([.header(header)])
            #expect(file[8] == format)
            #expect(try self.decode(file).count == 1)
        }
        header.level = FeatureLevel.newest + 1
        #expect(throws: BackupFault.newerLevel(header.level)) {
            try self.decode(self.encode([.header(header)]))
        }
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
