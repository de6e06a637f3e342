// FilterConnection.swift - the driver of one MilterSession: its socket and its timeout.
//
// Takes     events to send; the filter's bytes.
// Gives     what the filter says, to `onEvent`.
// Writes    events that get no answer wait in one buffer for the next that does. So a filter that
//           answers only at the end of a message costs one write.

import Milter
import NIOCore
import Networking

final class FilterConnection: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    enum Event {
        /// The negotiation is over, or the last event is written: the next may be sent.
        case ready
        case change(MilterChange)
        case verdict(MilterVerdict)
        /// The last events. The connection is closed.
        case closed
        case timedOut(TimeAmount)
        /// The time ran out while we did not read.
        case stalled
        case failed(MilterFault)
    }

    /// With this many bytes in the buffer, sending waits until they are written.
    private static let bufferedBytes = 16 << 10

    /// Progress reports count for this long, since clients wait no longer (RFC 5321 §4.5.3.2.6).
    private static let progressTime = TimeAmount.minutes(10)

    private(set) var session: MilterSession
    var onEvent: ((Event) -> Void)?
    private var out = ByteBuffer()
    private var context: ChannelHandlerContext?
    private var wait: (time: TimeAmount, deadline: NIODeadline)?
    private var sentAt = NIODeadline.distantPast
    /// Moved only if it would fire too late, since most waits are over in microseconds.
    private var timer: (task: Scheduled<Void>, deadline: NIODeadline)?
    /// The disk cannot take more of a new body.
    private var isPaused = false
    private var owesRead = false
    private var hasChanges = false

    init() { self.session = MilterSession(into: &self.out) }

    /// Begins the negotiation on a new channel.
    func start(on channel: any Channel, timeout: TimeAmount) {
        do {
            try channel.pipeline.syncOperations.addHandler(self)
        } catch {
            channel.close(promise: nil)
            return self.end(.closed)
        }
        self.expire(in: timeout)
        self.flush()
    }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    /// - Returns: whether to wait for an event before sending more.
    func send(_ event: MilterEvent, _ facts: MilterFacts, timeout: TimeAmount) -> Bool {
        let sent = self.session.send(event, facts, into: &self.out)
        let isFull = sent.following != nil || self.out.readableBytes >= Self.bufferedBytes
        guard sent.awaitsVerdict || isFull, let context = self.context else { return false }
        self.expire(in: timeout)
        self.sentAt = context.eventLoop.now
        let written = sent.awaitsVerdict ? nil : context.eventLoop.makePromise(of: Void.self)
        written?.futureResult.assumeIsolated().whenSuccess {
            self.wait = nil
            self.onEvent?(.ready)
        }
        if sent.following != nil {
            context.write(Self.wrapOutboundOut(self.out), promise: nil)
            self.out = ByteBuffer()
        }
        self.flush(sent.following, promise: written)
        return true
    }

    private func flush(_ other: ByteBuffer? = nil, promise: EventLoopPromise<Void>? = nil) {
        guard let context = self.context else { return promise?.fail(ChannelError.eof) ?? () }
        context.writeAndFlush(Self.wrapOutboundOut(other ?? self.out), promise: promise)
        if self.out.capacity > Self.bufferedBytes {
            self.out = ByteBuffer()
        } else {
            self.out.clear()
        }
    }

    /// Makes the filter drop a message that it has not judged.
    func abort() {
        guard self.session.hasOpenMessage else { return }
        self.session.abort(into: &self.out)
        self.flush()
    }

    /// Ends the SMTP session.
    func quit(reusing: Bool) {
        self.session.quit(reusing: reusing, into: &self.out)
        self.flush()
        if !reusing { self.close() }
    }

    /// No event follows.
    func close() {
        self.onEvent = nil
        self.timer.take()?.task.cancel()
        self.context.take()?.close(promise: nil)
    }

    private func end(_ event: Event) {
        let onEvent = self.onEvent
        self.close()
        onEvent?(event)
    }

    // MARK: Reading

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.session.receive(Self.unwrapInboundIn(data))
        while self.context != nil {
            switch self.session.next() {
            case .read: return
            case .progress:
                guard let wait = self.wait, context.eventLoop.now < self.sentAt + Self.progressTime
                else { continue }
                self.expire(in: wait.time)
            case .failed(let fault): self.end(.failed(fault))
            case .change(let change):
                self.hasChanges = true
                self.onEvent?(.change(change))
            case .ready:
                self.wait = nil
                self.onEvent?(.ready)
            case .verdict(let verdict):
                (self.wait, self.hasChanges) = (nil, false)
                self.resume()
                self.onEvent?(.verdict(verdict))
            }
        }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        // libmilter writes each change by itself, and the kernel holds back the next one.
        if self.hasChanges { context.channel.acknowledgeNow() }
    }

    func read(context: ChannelHandlerContext) {
        if self.isPaused { self.owesRead = true } else { context.read() }
    }

    func pause() { self.isPaused = true }

    func resume() {
        self.isPaused = false
        guard self.owesRead else { return }
        self.owesRead = false
        self.context?.read()
    }

    func channelInactive(context: ChannelHandlerContext) { self.end(.closed) }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { self.end(.closed) }

    // MARK: Time

    /// Nil: never.
    func expire(in time: TimeAmount?) {
        guard let time, let loop = self.context?.eventLoop else {
            self.wait = nil
            return
        }
        let deadline = loop.now + time
        self.wait = (time, deadline)
        if self.timer.map({ $0.deadline > deadline }) ?? true { self.wake(at: deadline, on: loop) }
    }

    private func wake(at deadline: NIODeadline, on loop: any EventLoop) {
        self.timer?.task.cancel()
        let task = loop.assumeIsolated().scheduleTask(deadline: deadline) {
            self.timer = nil
            guard let wait = self.wait else { return }
            if wait.deadline > deadline { return self.wake(at: wait.deadline, on: loop) }
            self.end(self.isPaused ? .stalled : .timedOut(wait.time))
        }
        self.timer = (task, deadline)
    }
}
