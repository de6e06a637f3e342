// DemoDNS.swift - the only name server that the demo's nodes know.
//
// Gives     127.0.0.1 for every name, so that no mail can leave this machine; the providers' MX
//           records; and the records that the demo has published.
// Standard  RFC 1035 §4.1, over UDP only.

import NIOCore
import NIOPosix
import Synchronization

final class DemoDNS: Sendable {
    enum RecordType: UInt16 {
        case a = 1
        case cname = 5
        case mx = 15
        case txt = 16
    }

    private static let headerBytes = 12
    private static let lifetimeSeconds: UInt32 = 5

    private let published = Mutex<[String: (type: RecordType, value: String)]>([:])

    /// - Returns: the port, chosen by the system.
    func start(on group: any EventLoopGroup) async throws -> Int {
        let channel = try await DatagramBootstrap(group: group)
            .channelInitializer { $0.add(Questions(self)) }
            .bind(host: "127.0.0.1", port: 0).get()
        return channel.localAddress?.port ?? 0
    }

    func publish(_ type: RecordType, _ name: String, _ value: String) {
        self.published.withLock { $0[name.lowercased()] = (type, value) }
    }

    /// Nil: it is no question.
    func answer(to message: ByteBuffer) -> ByteBuffer? {
        var rest = message
        guard let id = rest.readInteger(as: UInt16.self),
            rest.readSlice(length: Self.headerBytes - 2) != nil
        else { return nil }
        var labels: [String] = []
        while let count = rest.readInteger(as: UInt8.self), count > 0 {
            guard count < 64, let label = rest.readString(length: Int(count)) else { return nil }
            labels.append(label.lowercased())
        }
        guard let (type, _) = rest.readMultipleIntegers(as: (UInt16, UInt16).self) else {
            return nil
        }
        let data = RecordType(rawValue: type).flatMap {
            self.data($0, labels.joined(separator: "."))
        }
        var answer = ByteBuffer()
        // A response, with recursion desired and available; one question.
        answer.writeMultipleIntegers(
            id, UInt16(0x8180), UInt16(1), UInt16(data == nil ? 0 : 1), UInt32(0))
        answer.writeBytes(
            message.readableBytesView.dropFirst(Self.headerBytes).dropLast(rest.readableBytes))
        guard let data else { return answer }
        // The name points to the question's; the class is IN.
        answer.writeMultipleIntegers(
            UInt16(0xC00C), type, UInt16(1), Self.lifetimeSeconds, UInt16(data.count))
        answer.writeBytes(data)
        return answer
    }

    private func data(_ type: RecordType, _ name: String) -> [UInt8]? {
        let value = self.published.withLock { $0[name] }.flatMap {
            $0.type == type ? $0.value : nil
        }
        switch type {
        case .a: return [127, 0, 0, 1]
        case .mx:
            return [0, 10]
                + Self.encoded("mx." + (Provider(hosting: name)?.domain ?? "sink.example"))
        case .cname: return value.map(Self.encoded)
        case .txt:
            guard let bytes = value.map({ Array($0.utf8) }) else { return nil }
            return stride(from: 0, to: bytes.count, by: 255).flatMap { start -> [UInt8] in
                let piece = bytes[start...].prefix(255)
                return [UInt8(piece.count)] + piece
            }
        }
    }

    private static func encoded(_ name: String) -> [UInt8] {
        name.split(separator: ".").flatMap { [UInt8(clamping: $0.utf8.count)] + $0.utf8 } + [0]
    }
}

private final class Questions: ChannelInboundHandler {
    typealias InboundIn = AddressedEnvelope<ByteBuffer>

    private let dns: DemoDNS

    init(_ dns: DemoDNS) { self.dns = dns }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let question = self.unwrapInboundIn(data)
        guard let answer = self.dns.answer(to: question.data) else { return }
        let envelope = AddressedEnvelope(remoteAddress: question.remoteAddress, data: answer)
        context.writeAndFlush(NIOAny(envelope), promise: nil)
    }
}
