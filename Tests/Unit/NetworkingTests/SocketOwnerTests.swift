// SocketOwnerTests.swift - the kernel's table of connections, and its entry for one of ours.

import Glibc
import NIOCore
import NIOPosix
import Primitives
import Testing

@testable import Networking

@Suite("Accounts behind local connections")
struct SocketOwnerTests {
    private let table = Array(
        """
          sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout
           0: 0100007F:21E8 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 1
           1: 0100007F:21E8 0100007F:C350 01 00000000:00000000 00:00000000 00000000   107        0 2
           2: 0100007F:C350 0100007F:21E8 01 00000000:00000000 00:00000000 00000000  1000        0 3
           3: 0100007F:C351 0100007F:21E8 05 00000000:00000000 03:00001770 00000000     0        0 0

        """.utf8)
    private let table6 = Array(
        """
          sl  local_address                         remote_address                        st
           0: 00000000000000000000000001000000:C351 00000000000000000000000001000000:21E8 01 \
        0:0 0:0 0 33 0
           1: 0000000000000000FFFF00000100007F:C352 0000000000000000FFFF00000100007F:21E8 01 \
        0:0 0:0 0 34 0

        """.utf8)

    private func place(_ address: String, _ port: Int) throws -> SocketOwner.Place {
        SocketOwner.Place(try #require(IPAddress(address)), port)
    }

    @Test func `the client's own line counts, not the server's, and not once it is closed`() throws
    {
        let server = try self.place("127.0.0.1", 8680)
        #expect(
            SocketOwner.user(in: self.table, from: try self.place("127.0.0.1", 50_000), to: server)
                == 1000)
        #expect(
            SocketOwner.user(in: self.table, from: try self.place("127.0.0.1", 50_001), to: server)
                == nil)
    }

    @Test func `IPv6 is read, and IPv4 within it`() throws {
        #expect(
            SocketOwner.user(
                in: self.table6, from: try self.place("::1", 50_001),
                to: try self.place("::1", 8680))
                == 33)
        #expect(
            SocketOwner.user(
                in: self.table6, from: try self.place("127.0.0.1", 50_002),
                to: try self.place("127.0.0.1", 8680)) == 34)
    }

    @Test(arguments: ["127.0.0.1", "::ffff:127.0.0.1"])
    func `a connection of this very process has its account`(host: String) async throws {
        let group = MultiThreadedEventLoopGroup.singleton
        let server = try await ServerBootstrap(group: group).bind(host: "127.0.0.1", port: 0).get()
        let address = try #require(server.localAddress)
        let target = try SocketAddress(ipAddress: host, port: try #require(address.port))
        let client = try await ClientBootstrap(group: group).connect(to: target).get()
        let own = try #require(client.localAddress)
        #expect(await SocketOwner.user(of: own, connectedTo: address) == geteuid())
        // The kernel's lookup offers the listener for a client that has its port.
        let stranger = try SocketAddress(ipAddress: "127.0.0.1", port: 1)
        #expect(await SocketOwner.user(of: address, connectedTo: stranger) == nil)
        try await client.close()
        #expect(await SocketOwner.user(of: own, connectedTo: address) == nil)
        try await server.close()
    }
}
