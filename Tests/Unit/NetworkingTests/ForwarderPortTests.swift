import Glibc
import Testing

@testable import Networking

@Suite("The port for libunbound's queries")
struct ForwarderPortTests {
    /// The second is the usual `net.core.rmem_max`.
    @Test(arguments: [ForwarderPort.bufferBytes, 212_992])
    func `all queries can wait unread`(socketBytes: Int) throws {
        let forwarder = try ForwarderPort(socketBytes: socketBytes)
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
        address.sin_port = forwarder.port.bigEndian
        let query = [UInt8](repeating: 0, count: 60)
        for _ in 0..<ForwarderPort.queriesMax {
            let sender = socket(AF_INET, Int32(SOCK_DGRAM.rawValue), 0)
            _ = withUnsafePointer(to: address) { pointer in
                pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                    sendto(
                        sender, query, query.count, 0, $0, socklen_t(MemoryLayout<sockaddr_in>.size)
                    )
                }
            }
            close(sender)
        }
        var count = 0
        var sources = forwarder.sockets.map { pollfd(fd: $0, events: Int16(POLLIN), revents: 0) }
        while count < ForwarderPort.queriesMax, poll(&sources, nfds_t(sources.count), 10_000) > 0 {
            for source in sources { count += forwarder.questions(at: source.fd).count }
        }
        #expect(count == ForwarderPort.queriesMax)
    }
}
