import NIOCore
import NIOPosix
import Networking
import Primitives
import Testing

@testable import Cluster
@testable import PeerProtocol

/// Connections to the peer port that show no certificate.
@Suite("Peer mesh, strangers", .timeLimit(.minutes(1)))
struct PeerStrangerTests {
    private let rig: PeerRig

    init() throws { self.rig = try PeerRig() }

    private func start(strangers: Int) async throws {
        var limits = PeerLimits()
        limits.strangersMax = strangers
        // No stranger goes for another reason.
        limits.greetingTicks = 3600
        try await self.rig.a.start(self.rig.files, PeerNode.hello("a"), limits: limits)
    }

    /// Connects from 127.0.0.`host` and says nothing; returns when the node has it.
    private func idle(_ host: UInt32) async throws -> any Channel {
        let before = try await self.rig.a.on { $0.accepted }
        let channel = try await Dialer.connect(
            to: IPAddress(v4: 0x7F00_0001), port: self.rig.a.port,
            from: IPAddress(v4: 0x7F00_0000 + host), timeout: .seconds(5),
            on: self.rig.loops.next(), initializer: { _ in }
        ).get()
        while try await self.rig.a.on({ $0.accepted }) == before { await Task.yield() }
        return channel
    }

    private func friend() async throws -> RawPeer {
        let peer = try await RawPeer.connect(
            to: self.rig.a.port, named: "a", self.rig.files, identity: self.rig.files.issue("b"),
            on: self.rig.loops.next())
        try await peer.greet(PeerNode.hello("b"))
        await self.rig.a.up("+b control")
        return peer
    }

    @Test func `the oldest of the address with the most places goes for a newcomer`() async throws {
        try await self.start(strangers: 3)
        let other = try await self.idle(8)
        let first = try await self.idle(9)
        let second = try await self.idle(9)
        #expect(try await self.rig.a.on { $0.statistics.refusals(.tooMany) } == 0)
        let third = try await self.idle(9)
        try await first.closeFuture.get()
        let late = try await self.idle(8)
        try await second.closeFuture.get()
        #expect(try await self.rig.a.on { $0.statistics.refusals(.tooMany) } == 2)
        for channel in [other, third, late] {
            #expect(channel.isActive)
            channel.close(promise: nil)
        }
        try await self.rig.end()
    }

    @Test func `a peer comes in through a crowd, and no crowd drives it out`() async throws {
        try await self.start(strangers: 2)
        var crowd = [try await self.idle(1), try await self.idle(1)]
        let peer = try await self.friend()
        for _ in 0..<5 { crowd.append(try await self.idle(1)) }
        #expect(try await self.rig.a.on { $0.isUp("b", .control) })
        #expect(self.rig.a.diary.get { $0.changes } == ["+b control"])
        peer.close()
        for channel in crowd { channel.close(promise: nil) }
        try await self.rig.end()
    }
}

extension PeerMesh {
    /// Connections that came from others and that were open at some time.
    fileprivate var accepted: Int {
        self.links.count { $0.dialed == nil } + Int(self.statistics.refusals(.tooMany))
    }
}
