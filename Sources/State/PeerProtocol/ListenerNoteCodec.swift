// ListenerNoteCodec.swift - service faults and sign-ins as bytes for peers, and back.

import Primitives

import struct NIOCore.ByteBuffer
import struct NodeAPI.ServiceFault
import struct NodeAPI.SignInNote

extension ServiceFault {
    private static let nameBytesMax = 63

    /// A filter's name is never empty, and has no `@`. Nor has a webhook's.
    var name: String {
        switch self.service {
        case .filter(let name): name
        case .dovecot: ""
        case .webhook(let name): "@" + name.prefix(Self.nameBytesMax - 1)
        case .history: "@"
        case .proxy(let name): "@@" + name.prefix(Self.nameBytesMax - 2)
        }
    }

    private static func service(named name: String) -> Service {
        guard name.hasPrefix("@") else { return name.isEmpty ? .dovecot : .filter(name: name) }
        if name.hasPrefix("@@") { return .proxy(name: String(name.dropFirst(2))) }
        return name == "@" ? .history : .webhook(name: String(name.dropFirst()))
    }

    static func put(_ faults: [ServiceFault], _ out: inout ByteBuffer) {
        invariant(faults.count <= Self.countMax, "a node has a limited number of services")
        out.writeInteger(UInt8(faults.count))
        for fault in faults {
            out.putString(fault.name)
            out.putString(fault.reason)
        }
    }

    static func list(_ fields: inout PeerFields) throws(CodecError) -> [ServiceFault] {
        let count = try fields.u8()
        guard count <= Self.countMax else { throw .outOfRange("service faults") }
        var faults: [ServiceFault] = []
        for _ in 0..<count {
            let name = try fields.string(atMost: Self.nameBytesMax)
            let reason = try fields.string(atMost: Self.reasonBytesMax)
            let fault = ServiceFault(Self.service(named: name), reason: reason)
            guard fault.reason == reason else { throw .notText }
            faults.append(fault)
        }
        return faults
    }
}

extension SignInNote {
    func put(_ out: inout ByteBuffer) {
        out.putU64(self.user)
        // IPv4 as a mapped address (RFC 4291 §2.5.5.2).
        out.putU64(self.network.high)
        out.putU64(self.network.isV4 ? 0xFFFF << 32 | self.network.low : self.network.low)
        out.putBool(self.guess != nil)
        if let guess { out.putU64(guess) }
    }

    init(_ fields: inout PeerFields) throws(CodecError) {
        self.init(
            user: try fields.u64(), network: IPAddress(v6: try fields.u64(), try fields.u64()),
            guess: try fields.bool() ? try fields.u64() : nil)
    }
}
