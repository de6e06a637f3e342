// SimulatedChannel.swift - one end of a connection between two simulated processes.
//
// Takes     what the product's handlers write; what the other end has sent, by Wire.
// Gives     each flush of the other end as one read. A link between nodes must ask for each read,
//           as with `autoRead` off.
// Never     an address or a socket. Of TCP's options, it knows only those that Delivery uses.

import DequeModule
import Glibc
import NIOCore
import Primitives

/// `@unchecked Sendable`: confined to the loop of its process, and to whoever has the turn.
final class SimulatedChannel: Channel, ChannelCore, @unchecked Sendable {
    enum Arrival {
        case bytes(ByteBuffer)
        /// The other end has closed.
        case end
        /// The other end knows nothing of this connection.
        case reset
        /// Written bytes were not acknowledged within the user timeout.
        case timeout
    }

    let process: SimulatedProcess
    let eventLoop: any EventLoop
    let allocator = ByteBufferAllocator()
    let parent: (any Channel)? = nil
    let localAddress: SocketAddress? = nil
    let remoteAddress: SocketAddress? = nil
    let isWritable = true
    private(set) var isActive = false
    private(set) var isOpen = true
    private(set) lazy var pipeline = ChannelPipeline(channel: self)
    /// Nil: not connected, or closed.
    var outgoing: Wire?
    /// Called once, when this end is closed.
    var whenClosed: () -> Void = {}
    /// Called once, when this end is closed or its process has ended.
    var whenReleased: (() -> Void)?
    /// Called with each flush. It returns the extra time that the bytes spend on the way.
    var whenFlushed: ((ByteBuffer) -> Duration)?
    var readsUnasked = false
    var userTimeout: Duration?
    private var closesWithReset = false
    private let closed: EventLoopPromise<Void>
    private var unflushed: ByteBuffer?
    private var unflushedPromise: EventLoopPromise<Void>?
    private var inbox = Deque<Arrival>()
    private var isAsked = false
    private var isDelivering = false

    init(_ loop: VirtualLoop) {
        self.process = loop.process
        self.eventLoop = loop
        self.closed = loop.makePromise()
    }

    var closeFuture: EventLoopFuture<Void> { self.closed.futureResult }
    var _channelCore: any ChannelCore { self }

    func setOption<Option: ChannelOption>(
        _ option: Option, value: Option.Value
    ) -> EventLoopFuture<Void> { self.eventLoop.makeSucceededVoidFuture() }

    func getOption<Option: ChannelOption>(_ option: Option) -> EventLoopFuture<Option.Value> {
        self.eventLoop.makeFailedFuture(ChannelError.operationUnsupported)
    }

    // MARK: In.

    /// It is connected.
    ///
    /// - Parameter then: called before the handlers hear of it.
    func begin(_ then: () -> Void = {}) {
        guard self.isOpen else { return }
        self.isActive = true
        then()
        self.pipeline.syncOperations.fireChannelRegistered()
        self.pipeline.syncOperations.fireChannelActive()
        self.deliver()
    }

    /// Buffers an arrival until the process runs and asks to read.
    func take(_ arrival: Arrival) {
        if case .reset = arrival, !self.readsUnasked { self.inbox = [] }
        self.inbox.append(arrival)
        let timeline = self.process.timeline
        timeline.plan(at: timeline.now, of: self.process) { self.deliver() }
    }

    private func deliver() {
        guard !self.isDelivering else { return }
        self.isDelivering = true
        defer { self.isDelivering = false }
        while self.isActive, let first = self.inbox.first {
            if case .reset = first { return self.fail(ECONNRESET) }
            if case .timeout = first { return self.fail(ETIMEDOUT) }
            guard self.isAsked || self.readsUnasked else { return }
            self.isAsked = false
            self.inbox.removeFirst()
            guard case .bytes(let bytes) = first else {
                // As in NIO, the end of the input closes the channel without asking its handlers.
                return self.close0(error: ChannelError.eof, mode: .all, promise: nil)
            }
            self.pipeline.syncOperations.fireChannelRead(NIOAny(bytes))
            self.pipeline.syncOperations.fireChannelReadComplete()
        }
    }

    private func fail(_ code: Int32) {
        self.pipeline.syncOperations.fireErrorCaught(IOError(errnoCode: code, reason: "read"))
        self.close(promise: nil)
    }

    func read0() {
        self.isAsked = true
        guard !self.isDelivering, !self.inbox.isEmpty else { return }
        self.eventLoop.execute { self.deliver() }
    }

    // MARK: Out.

    func write0(_ data: NIOAny, promise: EventLoopPromise<Void>?) {
        self.unflushed.setOrWriteImmutableBuffer(self.unwrapData(data, as: ByteBuffer.self))
        self.unflushedPromise.setOrCascade(to: promise)
    }

    /// Sends all writes as one piece, so TLS record boundaries cannot affect timing.
    func flush0() {
        guard let whole = self.unflushed.take() else { return }
        let written = self.unflushedPromise.take()
        guard let outgoing = self.outgoing else {
            written?.fail(ChannelError.ioOnClosedChannel)
            return
        }
        outgoing.send(.bytes(whole), written, delay: self.whenFlushed?(whole) ?? .zero)
    }

    /// Calls `expire` when the user timeout has passed, if it is still set. Like the kernel, this
    /// follows later changes of the timeout, and goes on while the process is paused.
    func afterUserTimeout(_ expire: @escaping () -> Void) {
        guard self.userTimeout != nil else { return }
        let (clock, timeline) = (self.process.clock, self.process.timeline)
        let start = clock.reading(at: timeline.now)
        func look() {
            guard let timeout = self.userTimeout else { return }
            let end = clock.time(at: start + timeout)
            guard timeline.now < end else { return expire() }
            timeline.plan(at: end) { look() }
        }
        look()
    }

    func close0(error: any Error, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        guard self.isOpen else {
            promise?.fail(ChannelError.alreadyClosed)
            return
        }
        let wasActive = self.isActive
        (self.isOpen, self.isActive) = (false, false)
        if self.closesWithReset { self.outgoing?.reset() } else { self.outgoing?.send(.end, nil) }
        self.release()
        self.whenClosed()
        self.unflushed = nil
        self.unflushedPromise.take()?.fail(error)
        promise?.succeed()
        if wasActive { self.pipeline.syncOperations.fireChannelInactive() }
        self.pipeline.syncOperations.fireChannelUnregistered()
        self.eventLoop.execute { self.tearDown() }
    }

    private func release() {
        (self.outgoing, self.whenFlushed) = (nil, nil)
        self.inbox = []
        self.whenReleased.take()?()
    }

    private func tearDown() {
        self.removeHandlers(pipeline: self.pipeline)
        self.closed.succeed()
    }

    /// The process has ended: releases its handlers without notifying them.
    func forget() {
        BrokenPromises.keep(self)
        (self.isOpen, self.isActive) = (false, false)
        self.release()
        self.process.timeline.with(self.process) { self.removeHandlers(pipeline: self.pipeline) }
    }

    // MARK: What a connection of the kernel would need.

    func localAddress0() throws -> SocketAddress { throw ChannelError.operationUnsupported }
    func remoteAddress0() throws -> SocketAddress { throw ChannelError.operationUnsupported }
    func register0(promise: EventLoopPromise<Void>?) { promise?.succeed() }
    func registerAlreadyConfigured0(promise: EventLoopPromise<Void>?) { promise?.succeed() }
    func bind0(to: SocketAddress, promise: EventLoopPromise<Void>?) { promise?.succeed() }
    func connect0(to: SocketAddress, promise: EventLoopPromise<Void>?) { promise?.succeed() }
    func triggerUserOutboundEvent0(_ event: Any, promise: EventLoopPromise<Void>?) {
        promise?.succeed()
    }
    func channelRead0(_ data: NIOAny) {}
    func errorCaught0(error: any Error) {}
}

extension SimulatedChannel: SocketOptionProvider {
    /// These are `TCP_INFO`, and the offset of `tcpi_unacked` in its value.
    private static let info = (name: SocketOptionName(11), unacknowledged: 24)

    func unsafeSetSocketOption<Value: Sendable>(
        level: SocketOptionLevel, name: SocketOptionName, value: Value
    ) -> EventLoopFuture<Void> {
        if level == SOL_SOCKET, name == SO_LINGER { self.closesWithReset = true }
        return self.eventLoop.makeSucceededVoidFuture()
    }

    func unsafeSetSocketOption<Value: Sendable>(
        level: NIOBSDSocket.OptionLevel, name: NIOBSDSocket.Option, value: Value
    ) -> EventLoopFuture<Void> {
        self.unsafeSetSocketOption(
            level: SocketOptionLevel(level.rawValue), name: SocketOptionName(name.rawValue),
            value: value)
    }

    func unsafeGetSocketOption<Value: Sendable>(
        level: NIOBSDSocket.OptionLevel, name: NIOBSDSocket.Option
    ) -> EventLoopFuture<Value> {
        self.unsafeGetSocketOption(
            level: SocketOptionLevel(level.rawValue), name: SocketOptionName(name.rawValue))
    }

    func unsafeGetSocketOption<Value: Sendable>(
        level: SocketOptionLevel, name: SocketOptionName
    ) -> EventLoopFuture<Value> {
        guard name == Self.info.name, self.readsUnasked, let outgoing else {
            return self.eventLoop.makeFailedFuture(ChannelError.operationUnsupported)
        }
        let value = withUnsafeTemporaryAllocation(of: Value.self, capacity: 1) { memory in
            let bytes = UnsafeMutableRawBufferPointer(memory)
            bytes.initializeMemory(as: UInt8.self, repeating: 0)
            bytes.storeBytes(
                of: UInt32(outgoing.unacknowledged), toByteOffset: Self.info.unacknowledged,
                as: UInt32.self)
            return bytes.load(as: Value.self)
        }
        return self.eventLoop.makeSucceededFuture(value)
    }
}
