// BootstrapListener.swift - the peer port of a node that has no cluster yet.
//
// Takes     the requests of other such nodes, in the protocol of `posthouse join`.
// Gives     the proof that it knows the secret; then that it is empty, and who else has asked.
// Limits    JoinProtocol's sizes and time.
// See       BootstrapRule (the driver of which this is), AutoJoin.

import API
import CommandIO
import NIOCore
import NIOPosix
import Networking
import OpenSSL
import Operations
import PeerProtocol
import Primitives
import Settings
import Synchronization

final class BootstrapListener: Sendable {
    private let cluster: Settings.Cluster
    private let tls: TLSServerContext
    private let rule: Mutex<BootstrapRule>
    private let loop = MultiThreadedEventLoopGroup.singleton.next()
    private let listener = Mutex<Listener?>(nil)

    init(_ cluster: Settings.Cluster, own: BootstrapRule.Candidate) throws(CommandFailure) {
        self.cluster = cluster
        self.rule = Mutex(BootstrapRule(own: own))
        do {
            self.tls = try TLSServerContext(
                [CertificateFiles(certificate: cluster.certificate, key: cluster.key)],
                minimum: .tls13)
        } catch {
            throw CommandFailure(.inputOutput, "\(error.detail); \(error.remedy)")
        }
        guard let address = IPAddress(cluster.listen.host) else {
            unreachable("settings have checked cluster.listen")
        }
        do {
            let listener = try Listener.bind(
                address, port: cluster.listen.port, on: self.loop, children: self.loop,
                initializer: { try self.serve($0) }
            ).wait()
            self.listener.withLock { $0 = listener }
        } catch {
            let failure = (error as? ListenFailure).map { "\($0.detail); \($0.remedy)" }
            throw CommandFailure(.configuration, failure ?? "\(error)")
        }
    }

    func close() {
        // If the port stays open, the node says so when it wants to listen.
        try? self.listener.withLock { $0.take() }?.close().wait()
    }

    var visitors: [BootstrapRule.Candidate] {
        self.rule.withLock { $0.visitors(at: SystemClock.bootTime()) }
    }

    /// See `BootstrapRule.decide`.
    func decide(_ replies: [BootstrapRule.Reply], begunAt start: Instant) -> String? {
        self.rule.withLock { $0.decide(replies, begunAt: start, now: SystemClock.bootTime()) }
    }

    private func serve(_ channel: any Channel) throws {
        let secure = TLSHandler(
            try self.tls.makeConnection(), handshakeTimeout: JoinProtocol.timeout)
        let line = channel.eventLoop.makePromise(of: [UInt8].self)
        let timer = channel.eventLoop.scheduleTask(in: TimeAmount(JoinProtocol.timeout)) {
            channel.close(promise: nil)
        }
        channel.closeFuture.whenComplete { _ in timer.cancel() }
        line.futureResult.flatMap {
            channel.writeAndFlush(ByteBuffer(bytes: self.answer($0).json.bytes + [10]))
        }.whenComplete { _ in channel.close(promise: nil) }
        do {
            try channel.pipeline.syncOperations.addHandlers([
                FirstByte(), secure,
                LineReader(bytesMax: JoinProtocol.requestBytesMax, line: line),
            ])
        } catch {
            line.fail(error)
        }
    }

    private func answer(_ line: [UInt8]) -> JoinAnswer {
        // What is not JSON has no secret, and is refused for that.
        let request = JoinRequest(reading: (try? JSON.parse(line)) ?? .null)
        let unknown = JoinAnswer(JoinRefusal(.token, "the secret is not known"))
        guard let hash = self.cluster.readJoinSecret().map(SHA256.shortHex) else { return unknown }
        if request.tokenID == JoinToken.id(of: hash) {
            return JoinAnswer(vouchingFor: self.tls.certificates[0], secretHash: hash)
        }
        guard SHA256.shortHex(request.secret) == hash else { return unknown }
        let all = self.rule.withLock {
            $0.visit(by: BootstrapRule.Candidate(request), at: SystemClock.bootTime())
        }
        guard let all else { return JoinAnswer(JoinRefusal(.unavailable, "it is starting")) }
        var answer = JoinAnswer()
        answer.waiting = all.map(\.line)
        return answer
    }
}

/// Takes the byte that precedes TLS. Members that dial this node for a link are turned away.
private final class FirstByte: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    private var isTaken = false

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var input = Self.unwrapInboundIn(data)
        guard self.isTaken || input.readInteger(as: UInt8.self) == JoinProtocol.firstByte else {
            return context.close(promise: nil)
        }
        self.isTaken = true
        context.fireChannelRead(Self.wrapInboundOut(input))
    }
}
