import Delivery
import Logging
import NIOCore
import NIOPosix
import Networking
import OpenSSL
import Primitives
import QueueModel
import SMTP
import Settings
import Synchronization
import Testing

@testable import MailPolicy
@testable import NodeAPI
@testable import Replication

/// A leaseSource that notes what it is told, and hands its notes out in order.
final class NotingLeaseSource: LeaseSource {
    enum Event: Sendable {
        case settled(DeliveryOutcome)
        case released([DeliveryID])
        case held(DeliveryID)
        case releasedReports([ReportID])
        case suspended(String, Reply)
        case cleared(String)
        case report(ReportID, Envelope, [String], String)
        case waived(ReportID)

        /// The message whose attempt was deferred as a possible duplicate.
        var unanswered: Primitives.QueueID? {
            guard case .settled(let outcome) = self, let verdict = outcome.verdicts.first?.verdict,
                verdict.kind == .deferred, verdict.facts.has(.unanswered)
            else { return nil }
            return outcome.delivery.message
        }
    }
    struct Rules: Sendable {
        var share = 5
        var mayFinish = true
        /// As in a cluster; nil: as on a node that is alone.
        var dotGuard: Duration? = LeaseClock.guardTime
        var leaseTime = Duration.zero
        var validity = LeaseValidity.holds
        var sessionTimeout = Duration.seconds(4)
        /// Connections that are taken and not returned.
        var taken: [String: Int] = [:]
        /// Destinations for which more connections were wished for.
        var requests: [String] = []
        /// Groups of the queue of which a part goes elsewhere.
        var splitGroups: Set<String> = []
        /// How often permission for a final dot was asked for.
        var askedToFinish = 0
        var askedForValidity = 0
        /// Destinations whose way an operator can mend.
        var faults: [String: StatusReason] = [:]
        var bodies: [Primitives.QueueID: MessageBody] = [:]
        /// How many bodies were opened to be streamed.
        var opened = 0
        /// The piece of a streamed body, from 0, that cannot be read.
        var failsAt: (piece: Int, error: BodyReadError)?
    }

    let rules = Mutex(Rules())
    private let stream: AsyncStream<Event>
    private let input: AsyncStream<Event>.Continuation

    init() {
        (self.stream, self.input) = AsyncStream<Event>.makeStream()
    }

    /// The next note but for cleared suspensions, which every connection brings.
    ///
    /// - Throws: the test is over, by its time limit.
    func next() async throws -> Event {
        for await event in self.stream {
            if case .cleared = event { continue }
            return event
        }
        throw CancellationError()
    }

    func settle(_ outcome: DeliveryOutcome) { self.input.yield(.settled(outcome)) }
    func giveBack(_ deliveries: [LeasedDelivery]) {
        self.input.yield(.released(deliveries.map(\.id)))
    }
    func hold(_ recipient: UInt16, of delivery: DeliveryID) {
        self.input.yield(.held(delivery))
    }
    func giveBackReports(_ reports: [ReportID]) { self.input.yield(.releasedReports(reports)) }
    func suspend(destination: String, reply: Reply) {
        self.input.yield(.suspended(destination, reply))
    }
    func clearSuspension(destination: String) { self.input.yield(.cleared(destination)) }
    func routesEntirely(
        _ group: String, to destination: String, by table: RouteTable, on loop: any EventLoop,
        _ answer: @escaping @Sendable (Bool) -> Void
    ) {
        let isSplit = self.rules.withLock { $0.splitGroups.contains(group) }
        loop.execute { answer(!isSplit) }
    }
    func share(of destination: String) -> Int { self.rules.withLock { $0.share } }
    func takeConnection(to destination: String) -> Bool {
        self.rules.withLock { rules in
            guard rules.taken[destination, default: 0] < rules.share else { return false }
            rules.taken[destination, default: 0] += 1
            return true
        }
    }
    func requestConnections(to destination: String) {
        self.rules.withLock { $0.requests.append(destination) }
    }
    func returnConnection(to destination: String) {
        self.rules.withLock { $0.taken[destination, default: 0] -= 1 }
    }
    func validity(of delivery: LeasedDelivery) -> LeaseValidity {
        self.rules.withLock {
            $0.askedForValidity += 1
            return $0.validity
        }
    }
    func mayFinish(_ delivery: LeasedDelivery) -> Bool {
        self.rules.withLock {
            $0.askedToFinish += 1
            return $0.mayFinish
        }
    }
    var dotGuard: Duration? { self.rules.withLock { $0.dotGuard } }
    func leaseTime(of delivery: LeasedDelivery) -> Duration { self.rules.withLock { $0.leaseTime } }
    var sessionTimeout: Duration { self.rules.withLock { $0.sessionTimeout } }
    func readBody(
        of message: Primitives.QueueID, on loop: any EventLoop,
        _ answer: @escaping (Result<MessageBody, BodyReadError>) -> Void
    ) {
        let body = self.rules.withLock { $0.bodies[message] }
        let bound = NIOLoopBound(answer, eventLoop: loop)
        loop.execute {
            if let body { bound.value(.success(body)) } else { bound.value(.failure(.unavailable)) }
        }
    }
    func openBody(
        of message: Primitives.QueueID, on loop: any EventLoop,
        _ answer: @escaping (Result<BodySource, BodyReadError>) -> Void
    ) {
        let rules = self.rules.withLock { rules in
            rules.opened += 1
            return rules
        }
        let bound = NIOLoopBound(answer, eventLoop: loop)
        let source = rules.bodies[message].map { Self.source($0, rules) }
        loop.execute {
            if let source {
                bound.value(.success(source))
            } else {
                bound.value(.failure(.unavailable))
            }
        }
    }

    /// Pieces of 64 KiB behind the head; one fails if the rules say so.
    private static func source(_ body: MessageBody, _ rules: Rules) -> BodySource {
        let content = body.parts[1]
        let sent = Mutex(0)
        return BodySource(head: body.parts[0], contentBytes: content.readableBytes) { answer in
            let from = sent.withLock { sent in
                defer { sent = min(content.readableBytes, sent + 65_536) }
                return sent
            }
            if let failure = rules.failsAt, from / 65_536 == failure.piece {
                return answer(.failure(failure.error))
            }
            let length = min(65_536, content.readableBytes - from)
            guard let piece = content.getSlice(at: content.readerIndex + from, length: length)
            else {
                Issue.record("there is no piece at \(from)")
                return answer(.failure(.unavailable))
            }
            answer(
                .success(
                    BodyPiece(bytes: piece, isLast: from + length == content.readableBytes)))
        }
    }

    func submitReport(
        _ report: ReportID, envelope: Envelope, destinations: [String], content: ByteBuffer,
        head: @escaping @Sendable (Primitives.QueueID) -> ByteBuffer
    ) {
        let queueID = Primitives.QueueID(session: SessionID(raw: 9), sequence: 9)
        self.input.yield(
            .report(
                report, envelope, destinations,
                String(buffer: head(queueID)) + String(buffer: content)))
    }
    func waiveReport(_ report: ReportID) { self.input.yield(.waived(report)) }
    func note(connections: Int, idle: Int) {}
    func note(_ fault: StatusReason?, of destination: String) {
        self.rules.withLock { $0.faults[destination] = fault }
    }
}

/// A delivery service with a leaseSource and a DNS of the test's own.
struct DeliveryBench {
    let leaseSource = NotingLeaseSource()
    let service: DeliveryService

    /// - Parameter mx: hosts by domain; each host is an address on loopback.
    init(
        port: Int, mx: [String: MXAnswer] = [:], addresses: [String: AddressAnswer] = [:],
        change: (inout Settings) -> Void = { _ in },
        routing changeRouting: (inout Routing) -> Void = { _ in }, authority: String? = nil,
        log: Logger = Logger(label: "test"), throttle: NotingThrottle? = nil,
        tick: Duration = .milliseconds(20)
    ) throws {
        var routing = Self.routing(port: port, change)
        changeRouting(&routing)
        let names = NameService(
            mx: { name, loop, answer in loop.execute { answer(mx[name] ?? .noRecords) } },
            addresses: { name, _, loop, answer in
                loop.execute {
                    answer(
                        addresses[name]
                            ?? .addresses([IPAddress("127.0.0.1")!], secure: false))
                }
            })
        self.service = DeliveryService(
            leaseSource: self.leaseSource, throttle: throttle, routing: routing, names: names,
            trust: try ClientTrust(authorities: authority.map { .authority($0) } ?? .system),
            loops: [MultiThreadedEventLoopGroup.singleton.next()], seed: 1,
            log: log, tick: tick)
        throttle?.state.withLock { [service] in
            $0.changed = { [weak service] in service?.sharesChanged() }
        }
    }

    /// As of a node that listens at 127.0.0.9:25.
    static func routing(port: Int, _ change: (inout Settings) -> Void) -> Routing {
        var settings = Settings()
        settings.node.hostname = "relay.example"
        settings.delivery.port = port
        change(&settings)
        let relayIdentity = RelayIdentity(
            names: ["relay.example"], endpoints: [(IPAddress("127.0.0.9")!, 25)])
        return Routing(settings, relayIdentity: relayIdentity)
    }

    /// A route for some domains to an address and port.
    static func route(_ domains: [String], _ host: String, _ port: Int) -> Settings.Route {
        var route = Settings.Route()
        route.domains = domains
        route.via = Endpoint(host: host, port: port)
        return route
    }

    static let content = "Subject: test\r\n\r\n.dot\r\nbody\r\n"

    static func delivery(
        _ number: UInt64, to recipients: [String] = ["x@d.example"],
        destination: String = "d.example", content: String? = DeliveryBench.content,
        from sender: String = "s@a.example"
    ) -> LeasedDelivery {
        let parts = content.map { text in
            MessageBody(parts: [
                ByteBuffer(string: "Received: here\r\n"), ByteBuffer(string: text),
            ])
        }
        let work = DeliveryWork(
            unqueued: self.queueID(number),
            Envelope(sender: sender, recipients: recipients.map { Recipient(address: $0) }),
            to: destination, bytes: parts?.byteCount ?? 100,
            at: WallTime(milliseconds: 1_790_000_000_000))
        return LeasedDelivery(work, session: SessionID(raw: 1), body: parts, origin: .stranger)
    }

    static func queueID(_ number: UInt64) -> Primitives.QueueID {
        Primitives.QueueID(session: SessionID(raw: 1), sequence: number)
    }

    func take(_ deliveries: LeasedDelivery...) {
        self.service.deliver(deliveries.map { .delivery($0) })
    }

    /// The next outcome; anything else is an issue.
    func outcome() async throws -> DeliveryOutcome {
        let event = try await self.leaseSource.next()
        guard case .settled(let outcome) = event else {
            Issue.record("\(event)")
            throw Unexpected()
        }
        return outcome
    }

    func running() async -> [Primitives.QueueID] {
        await withCheckedContinuation { continuation in
            self.service.findRunning { continuation.resume(returning: $0.map(\.message)) }
        }
    }

    func stop() async throws { try await self.service.stop(within: .seconds(2)).get() }
    struct Unexpected: Error {}
}
