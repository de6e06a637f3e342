import Milter
import SMTP

import struct NIOCore.ByteBuffer

/// A session after its negotiation. Packets are shown as text, with `|` for NUL.
struct MilterTrace {
    var session: MilterSession
    var facts = MilterFacts(hostname: "mx.example")
    var out = ByteBuffer()
    private(set) var negotiated: [MilterSession.Action] = []

    init(version: UInt32 = 6, flags: UInt32 = 0, macros: [(UInt32, String)] = []) {
        self.session = MilterSession(into: &self.out)
        self.out.clear()
        var data = ByteBuffer()
        data.writeMultipleIntegers(version, UInt32(0x1FF), flags)
        for (stage, names) in macros {
            data.writeInteger(stage)
            data.writeNullTerminatedString(names)
        }
        self.negotiated = self.hear(Self.packet("O", Array(buffer: data)))
    }

    static func packet(_ code: Unicode.Scalar, _ data: [UInt8] = []) -> [UInt8] {
        var packet = ByteBuffer()
        packet.writeMultipleIntegers(UInt32(data.count + 1), UInt8(ascii: code))
        return Array(buffer: packet) + data
    }

    static func packet(_ code: Unicode.Scalar, index: UInt8? = nil, _ text: String) -> [UInt8] {
        let data = text.utf8.map { $0 == UInt8(ascii: "|") ? 0 : $0 }
        return Self.packet(code, (index.map { [0, 0, 0, $0] } ?? []) + data)
    }

    mutating func hear(_ bytes: [UInt8]) -> [MilterSession.Action] {
        self.session.receive(ByteBuffer(bytes: bytes))
        var actions: [MilterSession.Action] = []
        while case let action = self.session.next(), action != .read { actions.append(action) }
        return actions
    }

    /// The packets, and "wait" if an answer is due.
    @discardableResult
    mutating func send(_ event: MilterEvent) -> [String] {
        let sent = self.session.send(event, self.facts, into: &self.out)
        if let following = sent.following { self.out.writeImmutableBuffer(following) }
        return self.said() + (sent.awaitsVerdict ? ["wait"] : [])
    }

    mutating func said() -> [String] {
        var packets: [String] = []
        while let packet = self.out.readLengthPrefixedSlice(as: UInt32.self) {
            packets.append(String(buffer: packet).replacing("\0", with: "|"))
        }
        return packets
    }
}

func field(_ name: String, _ value: String) -> HeaderField {
    guard let field = HeaderField(name: Array(name.utf8), value: Array(value.utf8)) else {
        preconditionFailure("not a field name: \(name)")
    }
    return field
}
