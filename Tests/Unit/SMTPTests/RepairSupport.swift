// RepairSupport.swift - a message's way through both repairs, and Python's reading of messages.

import Foundation
import NIOCore
import Primitives
import SMTP
import Testing

enum Repairing {
    static func pieces(_ bytes: [UInt8], of size: Int) -> [ByteBuffer] {
        stride(from: 0, to: bytes.count, by: size).map {
            ByteBuffer(bytes: bytes[$0...].prefix(size))
        }
    }

    /// As a node treats a client that may relay, with both readings in pieces of `size`.
    static func accept(
        _ bytes: [UInt8], size: Int = 1 << 30
    ) -> (bytes: [UInt8], repairs: RepairNotes) {
        let local = LocalAddresses(hostname: "relay.example", domain: "ours.example", routes: [])
        var reader = ContentReader(
            maxBytes: .max, maxReceived: .max, rewriting: AddressRewriting(local: local),
            repair: HeaderRepair())
        var read: [UInt8] = []
        for var piece in Self.pieces(bytes, of: size) {
            read += reader.readChunk(&piece, count: size).map(Array.init(buffer:)) ?? []
        }
        read += reader.finishChunks().map(Array.init(buffer:)) ?? []
        var all = reader.repairs
        guard reader.hasLongLine else { return (read, all) }
        let (message, repairs) = MessageRepair.whole(Self.pieces(read, of: size), for: .shortLines)
        all.add(repairs)
        return (Array(buffer: message), all)
    }

    /// The result must not depend on the pieces.
    static func accept(_ text: String) -> (text: String, repairs: RepairNotes) {
        let whole = Self.accept(Array(text.utf8))
        for size in text.utf8.count < 5000 ? [1, 7, 1000] : [4097] {
            let cut = Self.accept(Array(text.utf8), size: size)
            #expect(cut.bytes == whole.bytes && cut.repairs == whole.repairs, "pieces of \(size)")
        }
        return (String(decoding: whole.bytes, as: UTF8.self), whole.repairs)
    }

    static func longestLine(_ bytes: some Collection<UInt8>) -> Int {
        bytes.split { $0 == 0x0A || $0 == 0x0D }.map(\.count).max() ?? 0
    }

    struct Reading: Decodable, Equatable {
        var subject: String
        /// Type and decoded bytes, in hexadecimal, of each part that has no parts.
        var parts: [[String]]
        /// Name and address of each mailbox in To.
        var to: [[String]]
    }

    private static let script = """
        import email, email.policy, json, sys
        def read(message):
            to = message["To"].addresses if "To" in message else []
            parts = [[part.get_content_type(), part.get_payload(decode=True).hex()]
                     for part in message.walk() if not part.is_multipart()]
            return {"subject": str(message.get("Subject", "")).strip(), "parts": parts,
                    "to": [[one.display_name, one.addr_spec] for one in to]}
        json.dump([read(email.message_from_bytes(bytes.fromhex(line), policy=email.policy.default))
                   for line in sys.stdin.read().split(",")], sys.stdout)
        """

    /// What Python's `email` finds in each message.
    static func python(_ messages: [[UInt8]]) throws -> [Reading] {
        let digits = Array("0123456789abcdef".utf8)
        var text: [UInt8] = []
        for message in messages {
            for byte in message {
                text.append(digits[Int(byte >> 4)])
                text.append(digits[Int(byte & 15)])
            }
            text.append(UInt8(ascii: ","))
        }
        let (process, input, output) = (Process(), Pipe(), Pipe())
        process.executableURL = URL(fileURLWithPath: "/usr/bin/python3")
        process.arguments = ["-c", Self.script]
        (process.standardInput, process.standardOutput) = (input, output)
        try process.run()
        try input.fileHandleForWriting.write(contentsOf: Data(text.dropLast()))
        try input.fileHandleForWriting.close()
        let data = output.fileHandleForReading.readDataToEndOfFile()
        process.waitUntilExit()
        return try JSONDecoder().decode([Reading].self, from: data)
    }
}

extension Generator {
    mutating func one<T>(of items: [T]) -> T { items[self.below(items.count)] }

    mutating func text(of words: [String], upTo count: Int) -> String {
        (0..<self.below(count + 1)).map { _ in self.one(of: words) }.joined()
    }
}
