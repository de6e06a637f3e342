// Wire.swift - one direction of a connection, with in-order delivery.
//
// Takes     flushes, each as a whole, and the end.
// Gives     them to the other end after a while; those that meet a partition, when it is over.
// Limits    `kernelFlushes` are taken at once, as by a socket's buffer; who writes more waits until
//           they have arrived. Counted in flushes: bytes of TLS differ from run to run.

import DequeModule
import NIOCore
import Primitives

final class Wire {
    private static let kernelFlushes = 64
    /// TCP retransmission timeout.
    private static let retransmission = Duration.milliseconds(200)
    /// More than a flight of a TLS handshake, whose size differs from run to run.
    private static let smallBytesMax = 2000
    /// SMTP is sent without TLS, so its sizes are exact.
    private static let segmentBytes = 1400

    private let network: SimulatedNetwork
    private let from: SimulatedChannel
    private let to: SimulatedChannel
    private var underWay = Deque<(SimulatedChannel.Arrival, EventLoopPromise<Void>?)>()
    private var lastArrival = Instant.zero
    /// Number of entries in `underWay` whose arrival time has passed.
    private var due = 0
    private var arrived = 0
    private var isWaiting = false
    private var isCut = false

    init(_ network: SimulatedNetwork, from: SimulatedChannel, to: SimulatedChannel) {
        self.network = network
        self.from = from
        self.to = to
    }

    var unacknowledged: Int { self.underWay.count }

    func send(
        _ piece: SimulatedChannel.Arrival, _ promise: EventLoopPromise<Void>?,
        delay: Duration = .zero
    ) {
        guard !self.isCut else {
            promise?.fail(ChannelError.ioOnClosedChannel)
            return
        }
        let isTaken = self.underWay.count < Self.kernelFlushes
        self.underWay.append((piece, isTaken ? nil : promise))
        self.lastArrival = max(self.lastArrival, self.network.nextArrival() + delay)
        self.network.timeline.plan(at: self.lastArrival) {
            self.due += 1
            self.arrive()
        }
        if self.from.userTimeout != nil { self.giveUpLater() }
        if isTaken { promise?.succeed() }
    }

    /// Ends the connection unless all that was sent until now arrives in time (RFC 5482).
    private func giveUpLater() {
        let sent = self.arrived + self.underWay.count
        self.from.afterUserTimeout {
            guard self.arrived < sent, !self.isCut else { return }
            self.reset()
            if self.from.isOpen { self.from.take(.timeout) }
        }
    }

    /// Discards what is under way, and tells the other end if it can be reached.
    func reset() {
        self.cut()
        self.network.timeline.plan(at: self.network.nextArrival()) {
            guard self.network.carries(from: self.from.process, to: self.to.process) else { return }
            if self.to.isOpen { self.to.take(.reset) }
        }
    }

    private func arrive() {
        guard !self.isWaiting else { return }
        guard self.network.carries(from: self.from.process, to: self.to.process) else {
            return self.retransmit()
        }
        while self.due > 0, let (piece, promise) = self.underWay.first {
            guard !self.isTooLarge(piece) else { return self.retransmit() }
            self.underWay.removeFirst()
            self.due -= 1
            self.arrived += 1
            guard self.to.isOpen, !self.to.process.hasEnded else {
                self.complete(promise, .failure(ChannelError.ioOnClosedChannel))
                return self.refuse()
            }
            self.to.take(piece)
            self.complete(promise, .success(()))
        }
    }

    private func retransmit() {
        self.isWaiting = true
        self.network.timeline.plan(in: Self.retransmission) {
            self.isWaiting = false
            self.arrive()
        }
    }

    private func isTooLarge(_ piece: SimulatedChannel.Arrival) -> Bool {
        let bytesMax = self.from.readsUnasked ? Self.segmentBytes : Self.smallBytesMax
        guard case .bytes(let bytes) = piece, bytes.readableBytes > bytesMax else { return false }
        return [self.from, self.to].contains {
            self.network.losesLargePackets[$0.process.name] == true
        }
    }

    /// The machine is there and knows nothing of the connection.
    private func refuse() {
        self.cut()
        self.network.timeline.plan(at: self.network.nextArrival()) {
            if self.from.isOpen { self.from.take(.reset) }
        }
    }

    /// What is under way is lost.
    func cut() {
        self.isCut = true
        self.due = 0
        while let (_, promise) = self.underWay.popFirst() {
            self.complete(promise, .failure(ChannelError.ioOnClosedChannel))
        }
    }

    private func complete(_ promise: EventLoopPromise<Void>?, _ result: Result<Void, any Error>) {
        guard let promise else { return }
        guard !self.from.process.hasEnded else {
            return BrokenPromises.keep(promise.futureResult)
        }
        promise.completeWith(result)
    }
}
