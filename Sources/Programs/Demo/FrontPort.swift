// FrontPort.swift - a small balancer: one port in front of the nodes.
//
// Takes     TCP connections on 127.0.0.1; which nodes answer /readyz.
// Gives     each connection to a node; one that refuses is passed over for the next.
// Never     lets another user of this machine through to the console. The nodes would take that
//           user for the demo's, who needs no key.
// Limits    one read buffer per direction. Reading pauses while the other side is not writable.

import Glibc
import NIOCore
import NIOPosix
import Networking
import Synchronization

final class FrontPort: Sendable {
    enum Purpose {
        /// The ready nodes take turns.
        case mail
        /// The first ready node answers; without one, any node that runs.
        case console
    }

    private struct State: Sendable {
        var isReady: [Bool]
        var next = 0
    }

    private let ports: [Int]
    private let purpose: Purpose
    private let state: Mutex<State>

    /// - Parameter ports: by node index.
    init(_ ports: [Int], for purpose: Purpose = .mail) {
        (self.ports, self.purpose) = (ports, purpose)
        self.state = Mutex(State(isReady: ports.map { _ in false }))
    }

    /// Begins to listen.
    ///
    /// - Returns: the port, chosen by the system.
    func start(on group: any EventLoopGroup) async throws -> Int {
        let channel = try await ServerBootstrap(group: group)
            .serverChannelOption(.backlog, value: 1024)
            .childChannelOption(.autoRead, value: false)
            .childChannelOption(.allowRemoteHalfClosure, value: true)
            .childChannelInitializer { channel in
                self.admits(channel).flatMapThrowing { isAdmitted in
                    let half = Half()
                    try channel.pipeline.syncOperations.addHandler(half)
                    guard isAdmitted else {
                        let text = "This port is for the user who runs the demo; use a node's."
                        return Self.refuse(channel, Self.page("403 Forbidden", text))
                    }
                    self.connect(half, channel, self.order[...])
                }
            }
            .bind(host: "127.0.0.1", port: 0).get()
        return channel.localAddress?.port ?? 0
    }

    private func admits(_ channel: any Channel) -> EventLoopFuture<Bool> {
        guard self.purpose == .console else { return channel.eventLoop.makeSucceededFuture(true) }
        let (client, server) = (channel.remoteAddress, channel.localAddress)
        return channel.eventLoop.makeFutureWithTask {
            guard let client, let server else { return false }
            let user = await SocketOwner.user(of: client, connectedTo: server)
            return user == geteuid() || user == 0
        }
    }

    private static func page(_ status: String, _ text: String) -> String {
        "HTTP/1.1 \(status)\r\nContent-Type: text/plain\r\nConnection: close\r\n"
            + "Content-Length: \(text.utf8.count + 1)\r\n\r\n\(text)\n"
    }

    private static func refuse(_ channel: any Channel, _ text: String) {
        channel.writeAndFlush(ByteBuffer(string: text)).whenComplete { _ in
            channel.close(promise: nil)
        }
    }

    func note(_ place: Int, isReady: Bool) {
        self.state.withLock { $0.isReady[place] = isReady }
    }

    /// The nodes as a new connection tries them.
    var order: [Int] {
        self.state.withLock { state in
            if self.purpose == .console {
                let all = self.ports.indices
                return all.filter { state.isReady[$0] } + all.filter { !state.isReady[$0] }
            }
            let places = (0..<self.ports.count).map { (state.next + $0) % self.ports.count }
                .filter { state.isReady[$0] }
            if let first = places.first { state.next = (first + 1) % self.ports.count }
            return places
        }
    }

    private func connect(_ half: Half, _ channel: any Channel, _ places: ArraySlice<Int>) {
        guard let place = places.first else {
            guard self.purpose == .mail else { return channel.close(promise: nil) }
            return Self.refuse(channel, "421 4.3.2 no node takes mail now\r\n")
        }
        let near = NIOLoopBound(half, eventLoop: channel.eventLoop)
        ClientBootstrap(group: channel.eventLoop)
            .connectTimeout(.seconds(2))
            .channelOption(.autoRead, value: false)
            .channelOption(.allowRemoteHalfClosure, value: true)
            .channelInitializer { other in
                let far = Half()
                far.partner = near.value
                return other.add(far)
            }
            .connect(host: "127.0.0.1", port: self.ports[place])
            .whenComplete { result in
                switch result {
                case .success(let other): Self.join(near.value, channel, other)
                case .failure: self.connect(near.value, channel, places.dropFirst())
                }
            }
    }

    private static func join(_ near: Half, _ channel: any Channel, _ other: any Channel) {
        do {
            near.partner = try other.pipeline.syncOperations.handler(type: Half.self)
        } catch {
            // It has been closed in the meantime.
            channel.close(promise: nil)
            other.close(promise: nil)
            return
        }
        guard channel.isActive else { return other.close(promise: nil) }
        channel.read()
        other.read()
    }
}

/// One side of a connection through the front port; both sides are on one event loop.
private final class Half: ClosingHandler {
    typealias InboundIn = ByteBuffer

    var partner: Half?
    private var context: ChannelHandlerContext?

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        self.partner = nil
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard let other = self.partner?.context else { return }
        let bytes = self.unwrapInboundIn(data)
        other.write(NIOAny(bytes), promise: nil)
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        guard let other = self.partner?.context else { return }
        other.flush()
        if other.channel.isWritable { context.read() }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if context.channel.isWritable { self.partner?.context?.read() }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if let event = event as? ChannelEvent, event == .inputClosed {
            self.partner?.context?.close(mode: .output, promise: nil)
        }
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.partner?.context?.close(promise: nil)
    }

}
