// NameServer.swift - a small DNS server that answers with IPv4 addresses, over UDP (RFC 1035).

import Foundation

final class NameServer: Sendable {
    let port: Int
    private let descriptor: Int32
    /// The keys are in lower case, without a final dot.
    private let addresses = Shared<[String: String]>([:])

    init(space: NetworkSpace? = nil) throws {
        let kind = Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue)
        let descriptor = try space?.socket(kind) ?? socket(AF_INET, kind, 0)
        self.descriptor = descriptor
        self.port = try bound(descriptor, "127.0.0.1", 0)
        Thread.detachNewThread { [addresses] in
            Self.serve(descriptor) { Self.answer($0, addresses.current) }
        }
    }

    deinit {
        // Wakes the thread; the descriptor goes with it.
        shutdown(self.descriptor, Int32(SHUT_RDWR))
    }

    /// With nil, the name does not exist.
    func set(_ name: String, _ address: String?) { self.addresses.with { $0[name] = address } }

    private static func serve(_ descriptor: Int32, _ answer: ([UInt8]) -> [UInt8]?) {
        var buffer = [UInt8](repeating: 0, count: 4096)
        while true {
            var peer = sockaddr_in()
            var size = socklen_t(MemoryLayout<sockaddr_in>.size)
            let count = withUnsafeMutablePointer(to: &peer) {
                $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                    recvfrom(descriptor, &buffer, buffer.count, 0, $0, &size)
                }
            }
            if count < 0 && errno == EINTR { continue }
            if count <= 0 { break }
            guard let reply = answer(Array(buffer[..<count])) else { continue }
            withUnsafePointer(to: &peer) {
                $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                    _ = sendto(descriptor, reply, reply.count, 0, $0, size)
                }
            }
        }
        Glibc.close(descriptor)
    }

    private static func answer(_ query: [UInt8], _ addresses: [String: String]) -> [UInt8]? {
        guard query.count > 16 else { return nil }
        var labels: [String] = []
        var i = 12
        while i < query.count, query[i] != 0 {
            let end = i + 1 + Int(query[i])
            guard end < query.count else { return nil }
            labels.append(String(decoding: query[(i + 1)..<end], as: UTF8.self))
            i = end
        }
        guard i + 5 <= query.count else { return nil }
        let address = addresses[labels.joined(separator: ".").lowercased()]
        let type = Int(query[i + 1]) << 8 | Int(query[i + 2])
        var record: [UInt8] = []
        if let address, type == 1 {
            // The name points to the question. The type is A, the class IN, and the TTL 60 s.
            record = [0xC0, 12, 0, 1, 0, 1, 0, 0, 0, 60, 0, 4]
            record += address.split(separator: ".").compactMap { UInt8($0) }
        }
        let code: UInt8 = address == nil ? 3 : 0
        var reply = Array(query[0..<2])
        reply += [0x85 | (query[2] & 1), 0x80 | code]
        reply += [0, 1, 0, record.isEmpty ? 0 : 1, 0, 0, 0, 0]
        reply += query[12..<(i + 5)]
        return reply + record
    }
}
