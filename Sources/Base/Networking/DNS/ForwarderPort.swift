// ForwarderPort.swift - the UDP port on loopback at which libunbound's queries arrive.
//
// Why       libunbound does not repeat a query, so one that the kernel drops ends in a time-out.
//           Each answer leads to a query for keys, which we cannot throttle. On a busy machine,
//           libunbound may send them all before our thread reads one. The usual `net.core.rmem_max`
//           lets a socket hold 512, so several may have to share the port.
// Standard  socket(7): SO_REUSEPORT spreads datagrams by their source port.

import Glibc

final class ForwarderPort {
    /// Unanswered queries that libunbound may have.
    static let queriesMax = 2048
    /// The kernel charges 832 bytes for a small datagram, and does not spread them quite evenly.
    static let bufferBytes = queriesMax * 1200
    private static let socketsMax = 12
    /// Questions that are taken from a socket in one turn.
    private static let questionsPerTurn = 256

    private(set) var sockets: [Int32] = []
    private(set) var port: UInt16 = 0

    /// - Parameter socketBytes: the buffer that each socket asks for.
    init(socketBytes: Int = ForwarderPort.bufferBytes) throws(ResolverError) {
        var bytes = try self.addSocket(socketBytes)
        while bytes < Self.bufferBytes, self.sockets.count < Self.socketsMax,
            let more = try? self.addSocket(socketBytes)  // without it, only large bursts suffer
        {
            bytes += more
        }
    }

    deinit { for socket in self.sockets { close(socket) } }

    /// - Returns: the bytes of its receive buffer.
    private func addSocket(_ wantedBytes: Int) throws(ResolverError) -> Int {
        let socket = Glibc.socket(
            AF_INET, Int32(SOCK_DGRAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard socket >= 0 else { throw .system("a socket", errno) }
        // The first is bound without the option, or it could be given another process's port.
        if let first = self.sockets.first {
            for sharer in [first, socket] { _ = Self.set(SO_REUSEPORT, of: sharer, to: 1) }
        }
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
        address.sin_port = self.port.bigEndian
        var bytes = socklen_t(MemoryLayout<sockaddr_in>.size)
        let isBound = withUnsafeMutablePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(socket, $0, bytes) == 0 && getsockname(socket, $0, &bytes) == 0
            }
        }
        guard isBound else {
            let code = errno
            close(socket)
            throw .system("a port on loopback", code)
        }
        self.port = UInt16(bigEndian: address.sin_port)
        self.sockets.append(socket)
        return Self.set(SO_RCVBUF, of: socket, to: wantedBytes)
    }

    /// - Returns: the value that the kernel has granted.
    private static func set(_ option: Int32, of socket: Int32, to wanted: Int) -> Int {
        var value = Int32(wanted)
        var bytes = socklen_t(MemoryLayout<Int32>.size)
        _ = setsockopt(socket, SOL_SOCKET, option, &value, bytes)
        return getsockopt(socket, SOL_SOCKET, option, &value, &bytes) == 0 ? Int(value) : 0
    }

    /// Reads the queries that libunbound has sent to one of `sockets`.
    func questions(at socket: Int32) -> [(message: [UInt8], from: sockaddr_in)] {
        var questions: [(message: [UInt8], from: sockaddr_in)] = []
        var buffer = [UInt8](repeating: 0, count: 4096)
        while questions.count < Self.questionsPerTurn {
            var peer = sockaddr_in()
            var bytes = socklen_t(MemoryLayout<sockaddr_in>.size)
            let count = withUnsafeMutablePointer(to: &peer) { pointer in
                pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                    recvfrom(socket, &buffer, buffer.count, 0, $0, &bytes)
                }
            }
            guard count >= 0 else { break }
            questions.append((Array(buffer[..<count]), peer))
        }
        return questions
    }

    /// Sends a response to libunbound. If it is lost, the lookup times out.
    func answer(_ message: [UInt8], to peer: sockaddr_in) {
        var peer = peer
        _ = withUnsafePointer(to: &peer) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                sendto(
                    self.sockets[0], message, message.count, 0, $0,
                    socklen_t(MemoryLayout<sockaddr_in>.size))
            }
        }
    }
}
