import OpenSSL
import PeerProtocol
import Primitives
import Synchronization
import Testing

@testable import Cluster

@Suite("Requests between nodes", .timeLimit(.minutes(3)))
struct PeerRequestTests {
    private static let echo = PeerTopic("test.echo")

    @Test func `a handler is told who asks, and sizes end at their limit`() async throws {
        let rig = try ClusterRig()
        try await rig.start()
        let (a, b) = (rig.members[0].running.access, rig.members[1].running.access)
        let who = PeerTopic("test.who")
        for node in [a, b] {
            node.serve(who) { Array("\($0.node) \($0.certificate?.commonName ?? "-")".utf8) }
        }
        b.serve(Self.echo) { $0.bytes.first == 1 ? $0.bytes + [0] : $0.bytes }
        try await rig.wait { await a.askMembers(who, [])[1].answer != .failure(.unreachable) }
        let answers = await a.askMembers(who, [], timeout: .seconds(60))
        #expect(answers.map(\.node) == ["a", "b", "c"])
        #expect(answers[0].answer == .success(Array("a -".utf8)))
        #expect(answers[1].answer == .success(Array("a a".utf8)))

        let most = [UInt8](repeating: 0, count: PeerExchange.bytesMax)
        #expect(try await a.ask("b", Self.echo, most, timeout: .seconds(60)).count == most.count)
        await #expect(throws: PeerRequestError.tooLarge) {
            try await a.ask("b", Self.echo, most + [0])
        }
        await #expect(throws: PeerRequestError.notServed) {
            try await a.ask("b", Self.echo, [1] + most.dropFirst(), timeout: .seconds(60))
        }
        await #expect(throws: PeerRequestError.notServed) {
            try await a.ask("b", PeerTopic("test.unknown"), [], timeout: .seconds(60))
        }
        try await rig.end()
    }

    @Test func `a request without an answer ends with its timeout, or with the link`() async throws
    {
        let rig = try ClusterRig()
        try await rig.start()
        let a = rig.members[0].running.access
        let (arrivals, source) = AsyncStream<[UInt8]>.makeStream()
        try await rig.on(1) {
            $0.requests.serve(Self.echo) { request, _ in source.yield(request.bytes) }
        }
        try await rig.wait { try await rig.on(0) { $0.directory["b"]?.hasControl == true } }
        await #expect(throws: PeerRequestError.timedOut) {
            try await a.ask("b", Self.echo, [1], timeout: .milliseconds(10))
        }
        let open = Task { try await a.ask("b", Self.echo, [2], timeout: .seconds(3600)) }
        for await bytes in arrivals where bytes == [2] { break }
        try await rig.kill(1)
        await #expect(throws: PeerRequestError.unreachable) { try await open.value }
        await #expect(throws: PeerRequestError.unreachable) { try await a.ask("b", Self.echo, []) }
        try await rig.end()
    }
}
