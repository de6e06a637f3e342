// NameServer.swift - queries one DNS server through c-ares.
//
// c-ares 1.18 uses one source port per channel until no query is pending. A long-lived port makes
// spoofing easier, and its buffer holds only about 90 large responses. So each port is replaced
// after a fixed number of queries.
//
// Takes     queries in wire format.
// Gives     each attempt back once, to `Arrivals`: with the server's answer, an error, or nothing.
//           An answer has the id of its query, whatever id c-ares has sent.
// Never     touched by another thread than the resolver's own.
// See       CAres/shim.h for the other differences between versions of c-ares.

import CAres
import Glibc
import Primitives

/// Finished attempts, queued for the resolver's loop because c-ares callbacks are reentrant.
final class Arrivals {
    var attempts: [Attempt] = []
}

/// One question to one server.
final class Attempt {
    enum Outcome {
        case none
        case answer([UInt8])
        case failure(String)
    }
    let part: QuestionPart
    let server: NameServer
    /// The server's index in `ServerFailover`.
    let place: Int
    let round: Int
    /// It was sent without EDNS.
    let isPlain: Bool
    let sent: Instant
    let youth: RecentQuery
    var outcome = Outcome.none
    var isAnswered: Bool {
        if case .none = self.outcome { return false }
        return true
    }
    fileprivate let arrivals: Arrivals
    fileprivate var channel: AresChannel?
    /// The first two bytes of the query.
    fileprivate var id: (UInt8, UInt8) = (0, 0)

    init(
        _ part: QuestionPart, _ server: NameServer, place: Int, at now: Instant,
        _ youth: RecentQuery, _ to: Arrivals
    ) {
        self.youth = youth
        self.part = part
        self.server = server
        self.place = place
        self.round = part.round
        self.isPlain = server.isPlain
        self.sent = now
        self.arrivals = to
    }

    fileprivate func end(_ status: Int32, _ answer: UnsafeBufferPointer<UInt8>) {
        self.channel?.open -= 1
        self.channel = nil
        switch status {
        case posthouse_ares_success:
            // Since 1.22 c-ares sends an id of its own. libunbound drops an answer with another id.
            var message = Array(answer)
            if message.count >= 2 { (message[0], message[1]) = self.id }
            self.outcome = .answer(message)
        case posthouse_ares_timed_out, posthouse_ares_destroyed: self.outcome = .none
        case _:
            let reason = ares_strerror(status).map { String(cString: $0) } ?? "error \(status)"
            self.outcome = .failure("the DNS server \(self.server.address) fails: \(reason)")
        }
        self.arrivals.attempts.append(self)
    }
}

final class NameServer {
    enum Limit {
        /// Total queries per source port.
        static let questionsPerPort = 100
        /// Ports open at once. Beyond this, ports exceed `questionsPerPort`.
        static let ports = 64
        /// Unanswered queries on one port. Beyond this, old ones are ended although the port is in
        /// use, so that its 65,536 ids never run out.
        static let unansweredPerPort = 2000
        /// The largest UDP response accepted. Queries advertise a smaller size.
        static let answerBytes: Int32 = 4096
    }

    let address: DNSServerAddress
    var health = ServerHealth()
    /// The server lacks EDNS (RFC 6891 §7), so queries omit the OPT record.
    var isPlain = false
    private let timeout: Duration
    private var channels: [AresChannel] = []
    private var current: AresChannel?

    /// - Parameter timeout: how long answers are listened for.
    init(_ address: DNSServerAddress, timeout: Duration) {
        self.address = address
        self.timeout = timeout
    }

    func ask(_ message: [UInt8], _ attempt: Attempt) {
        guard let channel = attempt.part.usesTCP ? self.channelForTCP() : self.channelForNext()
        else {
            attempt.end(posthouse_ares_no_memory, UnsafeBufferPointer(start: nil, count: 0))
            return
        }
        channel.open += 1
        channel.used += 1
        channel.lastAsked = attempt.sent
        attempt.channel = channel
        if message.count >= 2 { attempt.id = (message[0], message[1]) }
        ares_send(
            channel.pointer, message, Int32(message.count),
            { argument, status, _, bytes, count in
                guard let argument else { return }
                let attempt = Unmanaged<Attempt>.fromOpaque(argument).takeRetainedValue()
                attempt.end(status, UnsafeBufferPointer(start: bytes, count: Int(count)))
            }, Unmanaged.passRetained(attempt).toOpaque())
    }

    private func channelForTCP() -> AresChannel? {
        if let channel = self.channels.first(where: \.usesTCP) { return channel }
        let channel = AresChannel(self.address, timeout: self.timeout, usesTCP: true)
        if let channel { self.channels.append(channel) }
        return channel
    }

    private func channelForNext() -> AresChannel? {
        if let current {
            // c-ares closes the port when no query is pending, so the next query gets a new one.
            if current.open == 0 { current.used = 0 }
            if current.used < Limit.questionsPerPort { return current }
        }
        let usual = self.channels.filter { !$0.usesTCP }
        var next = usual.first { $0.open == 0 }
        next?.used = 0
        if next == nil, usual.count < Limit.ports {
            next = AresChannel(self.address, timeout: self.timeout, usesTCP: false)
            if let next { self.channels.append(next) }
        }
        self.current = next ?? usual.min { $0.open < $1.open }
        return self.current
    }

    /// Ends all pending attempts. Call it before dropping the server: c-ares retains the attempts,
    /// and they retain the server.
    func close() {
        let channels = self.channels
        self.channels = []
        self.current = nil
        for channel in channels { ares_destroy(channel.pointer) }
    }

    // MARK: - Sockets

    /// Appends the sockets to poll.
    func addSources(to sources: inout [pollfd], _ owners: inout [AresChannel]) {
        for channel in self.channels where channel.open > 0 {
            for source in channel.sources {
                sources.append(source)
                owners.append(channel)
            }
        }
    }

    /// Lets c-ares end the queries of each port whose last query is older than `timeout`. Newer
    /// versions would also end young queries; see `posthouse_ares_transfer`.
    func expire(at now: Instant) {
        for channel in self.channels where channel.open > 0 {
            let isOld = now - channel.lastAsked >= self.timeout
            if isOld || channel.open > Limit.unansweredPerPort { channel.cleanUp() }
        }
    }
}

/// One channel of c-ares with one server: one port for UDP, one connection.
final class AresChannel {
    fileprivate let pointer: ares_channel
    /// It never tries UDP.
    fileprivate let usesTCP: Bool
    /// Questions without an answer.
    fileprivate var open = 0
    /// Questions since the port was opened.
    fileprivate var used = 0
    fileprivate var lastAsked = Instant.zero

    private static let isReady = ares_library_init(ARES_LIB_INIT_ALL) == posthouse_ares_success
    /// Looked up at run time, since the library may be newer than its header was.
    private let processSockets = dlsym(nil, "ares_process_fds")

    fileprivate init?(_ server: DNSServerAddress, timeout: Duration, usesTCP: Bool) {
        guard Self.isReady else { return nil }
        var pointer: ares_channel?
        let result = posthouse_ares_open(
            &pointer, server.address.isV4 ? AF_INET : AF_INET6, server.address.bytes,
            Int32(server.port), server.interface, Int32(clamping: timeout.inMilliseconds),
            usesTCP ? 0 : NameServer.Limit.answerBytes)
        guard result == posthouse_ares_success, let pointer else { return nil }
        self.pointer = pointer
        self.usesTCP = usesTCP
    }

    fileprivate var sources: [pollfd] {
        var sockets: (Int32, Int32) = (-1, -1)
        let bits = withUnsafeMutableBytes(of: &sockets) { bytes in
            ares_getsock(self.pointer, bytes.assumingMemoryBound(to: Int32.self).baseAddress, 2)
        }
        // Bit n: the nth is to be read; bit 16 + n: it is to be written (ARES_GETSOCK_WRITABLE).
        return [(sockets.0, 0), (sockets.1, 1)].compactMap { socket, n in
            let events = (bits >> n & 1) * POLLIN | (bits >> (16 + n) & 1) * POLLOUT
            return events == 0 ? nil : pollfd(fd: socket, events: Int16(events), revents: 0)
        }
    }

    /// Reads and writes what `source` is ready for.
    func process(_ source: pollfd) {
        let isWritable = source.revents & Int16(POLLOUT) != 0
        let isReadable = source.revents & ~Int16(POLLOUT) != 0
        posthouse_ares_transfer(
            self.pointer, self.processSockets, source.fd, isReadable ? 1 : 0, isWritable ? 1 : 0)
        if self.open == 0 { self.cleanUp() }
    }

    /// Ends the queries that c-ares takes for timed out, and closes sockets without a query.
    fileprivate func cleanUp() { ares_process_fd(self.pointer, ARES_SOCKET_BAD, ARES_SOCKET_BAD) }
}
