// Resolver.swift - DNS lookups from any event loop, answered on the same loop.
//
// Takes     names in ASCII (A-labels for internationalised ones).
// Gives     exactly one answer per lookup, immediately if it is cached.
// Threads   event loop → `inbox` (lock, pipe) → the resolver's own thread, which asks the servers
//           → back → the asking event loop.
// Limits    lookups in flight, lookups waiting, cached answers: see `Limits`.
// See       Docs/Internals/Architecture.md#dependencies (why c-ares asks and libunbound validates).

package import NIOCore
package import Primitives
import Synchronization

/// One per process. Call `shutdown` before the last reference goes. NIOPosix has a `Resolver` too:
/// a file that imports both writes `Networking.Resolver`.
package final class Resolver: Sendable {
    package struct Configuration: Sendable {
        /// Server addresses with an optional `@port`, in order of preference. If empty, the current
        /// servers of `systemFile` are used.
        package var servers: [String] = []
        /// Validate all lookups. A trust anchor whose keys arrive unsigned counts as absent.
        package var validates = false
        /// Validate lookups for mail if the servers pass a test; see `RootCheck`.
        package var checksRoot = false
        /// A file of trust anchors; nil: `RootAnchors`.
        package var trustAnchor: String?
        /// Never validated (RFC 7646).
        package var unsignedZones: [String] = []
        /// Called on the resolver's thread when the result of `checksRoot` changes.
        package var dnssec: @Sendable (DNSSEC) -> Void = { _ in }
        /// Servers and search list of the system.
        package var systemFile = "/etc/resolv.conf"
        /// Used only for configured hosts; nil disables it.
        package var hostsFile: String? = "/etc/hosts"
        /// The total time for one lookup (RFC 5321 §4.5.4.1 does not specify it).
        package var timeout = Limits.longest
        /// Called on the resolver's thread with all servers that do not answer, when that changes.
        package var silence: @Sendable ([String]) -> Void = { _ in }
        package init() {}
    }

    package enum DNSSEC: Equatable, Sendable {
        case unwanted, working
        case unavailable(String)
    }

    package enum Limits {
        /// The default total time for one lookup.
        package static let longest = Duration.seconds(20)
        /// Concurrent lookups. A name with dead authoritative servers holds a slot for `longest`,
        /// so up to 500 such lookups per second do not delay others.
        static let inFlight = 10_000
        /// Queued lookups. Further ones fail with `.overloaded`.
        static let waiting = 50_000
        /// Names in the cache.
        static let remembered = 10_000
        /// An answer is cached for its TTL, but at most this long.
        static let longestMemory = Duration.seconds(3600)
        /// The answer that a name has no mail host stops mail, so it is asked again sooner.
        static let denialMemory = Duration.seconds(60)
        /// The cache limit when only one address family could be resolved.
        static let halfMemory = Duration.seconds(10)
        /// After this long without a response, the next server is queried too. It exceeds what a
        /// recursive resolver usually needs for an uncached name.
        static let failoverDelay = Duration.seconds(2)
        /// How long to wait for the second address family once the first has addresses.
        static let secondFamily = Duration.milliseconds(500)
        /// Unanswered queries allowed within `burstTime`. Further queries wait.
        static let burst = 100
        static let burstTime = Duration.milliseconds(50)
        /// CNAMEs that one query may follow.
        static let aliases = 8
    }

    private let engine: ResolverEngine
    private let recent: DNSCache

    /// - Throws: an error that names the setting at fault and says what to do.
    package convenience init(_ configuration: Configuration) throws(ResolverError) {
        try self.init(configuration, clock: { SystemClock.bootTime() })
    }

    /// `clock` lets tests control cache expiry.
    init(
        _ configuration: Configuration, clock: @escaping @Sendable () -> Instant
    ) throws(ResolverError) {
        self.recent = DNSCache(clock: clock)
        self.engine = try ResolverEngine(configuration, self.recent)
    }

    /// Changes the servers and the trust anchor. Pending lookups move to the new servers.
    ///
    /// - Throws: as `init`; then nothing has changed.
    package func use(_ configuration: Configuration) throws(ResolverError) {
        try self.engine.use(configuration)
    }

    /// Clears the cache. The DNS servers' own caches are unaffected.
    package func forget() {
        self.engine.forget()
        self.recent.forget()
    }

    /// Call when all addresses of a host have failed. The host may have moved, as a replaced
    /// container does long before its TTL ends.
    package func forget(host: String) { self.recent.forget(host: host) }

    /// Looks up the MX records of `name`. `body` runs once on `loop`, synchronously if the answer
    /// is cached and the caller is on `loop`.
    package func mx(
        _ name: String, on loop: any EventLoop, _ body: @escaping @Sendable (MXAnswer) -> Void
    ) {
        if let known = self.recent.mx(of: name) {
            Self.deliver(known, on: loop, body)
            return
        }
        self.engine.ask(Question(name: name, kind: .mx), on: loop) { answer in
            guard case .mx(let found, _) = answer else { unreachable("MX was asked") }
            body(found)
        }
    }

    /// Looks up A and, if `ipv6`, AAAA records concurrently. `body` runs as with `mx`. The hosts
    /// file and the search list are not used.
    package func addresses(
        _ name: String, ipv6: Bool, on loop: any EventLoop,
        _ body: @escaping @Sendable (AddressAnswer) -> Void
    ) {
        self.addresses(Question(name: name, kind: ipv6 ? .addresses : .v4), on: loop, body)
    }

    /// Like `addresses`, for a host that an unsigned MX record names. Whoever can forge its address
    /// can forge that record too, so it is validated only if all lookups are.
    package func addresses(
        behindUnsigned name: String, ipv6: Bool, on loop: any EventLoop,
        _ body: @escaping @Sendable (AddressAnswer) -> Void
    ) {
        let question = Question(name: name, kind: ipv6 ? .addresses : .v4, followsUnsigned: true)
        self.addresses(question, on: loop, body)
    }

    /// Like `addresses`, for a configured host: the hosts file and the system's search list apply.
    package func host(
        _ name: String, ipv6: Bool, on loop: any EventLoop,
        _ body: @escaping @Sendable (AddressAnswer) -> Void
    ) {
        self.addresses(Question(name: name, kind: .host(ipv6: ipv6)), on: loop, body)
    }

    private func addresses(
        _ question: Question, on loop: any EventLoop,
        _ body: @escaping @Sendable (AddressAnswer) -> Void
    ) {
        if let known = self.recent.addresses(for: question) {
            Self.deliver(known, on: loop, body)
            return
        }
        self.engine.ask(question, on: loop) { answer in
            guard case .addresses(let found, _) = answer else {
                unreachable("addresses were asked")
            }
            body(found)
        }
    }

    package typealias TextAnswer = @Sendable (Result<[String], DNSFailure>) -> Void

    /// Looks up TXT records and joins the strings of each. A missing name has none.
    package func texts(_ name: String, on loop: any EventLoop, _ body: @escaping TextAnswer) {
        self.texts(Question(name: name, kind: .texts(.txt)), on: loop, body)
    }

    /// Like `texts`, for a name that usually has none. That answer is cached.
    package func textsCachingAbsence(
        _ name: String, on loop: any EventLoop, _ body: @escaping TextAnswer
    ) {
        self.texts(Question(name: name, kind: .texts(.txt), remembersAbsence: true), on: loop, body)
    }

    /// Looks up the CNAME record of a name, without following it.
    package func aliases(_ name: String, on loop: any EventLoop, _ body: @escaping TextAnswer) {
        self.texts(Question(name: name, kind: .texts(.cname)), on: loop, body)
    }

    /// Looks up the PTR records of an address.
    package func names(of address: IPAddress, on loop: any EventLoop, _ body: @escaping TextAnswer)
    {
        self.texts(Question(name: address.reverseName, kind: .texts(.ptr)), on: loop, body)
    }

    private func texts(_ question: Question, on loop: any EventLoop, _ body: @escaping TextAnswer) {
        self.ask(question, on: loop) { answer in
            guard case .texts(let found) = answer else { unreachable("texts were asked") }
            body(found)
        }
    }

    package enum Provable: Sendable { case mx, address, alias, tlsa }

    /// What DNSSEC proves about records or their absence. Without validation no query is sent:
    /// `mx` is insecure, and the others fail.
    package func proof(
        of what: Provable, _ name: String, on loop: any EventLoop,
        _ body: @escaping @Sendable (Result<Proof, DNSFailure>) -> Void
    ) {
        let type: DNSType =
            switch what {
            case .mx: .mx
            case .address: .a
            case .alias: .cname
            case .tlsa: .tlsa
            }
        self.ask(Question(name: name, kind: .proof(type)), on: loop) { answer in
            guard case .proof(let found) = answer else { unreachable("a proof was asked") }
            body(found)
        }
    }

    package enum Absent: Sendable {
        case mx
        /// Both A and AAAA.
        case addresses
    }

    /// Asks every server to confirm that `name` has no such records. Used before bouncing mail,
    /// because one server may lack records that another has.
    package func absence(
        of what: Absent, _ name: String, on loop: any EventLoop,
        _ body: @escaping @Sendable (AbsenceAnswer) -> Void
    ) {
        let kind: Question.Kind =
            switch what {
            case .mx: .absentMX
            case .addresses: .absentAddresses
            }
        self.engine.ask(Question(name: name, kind: kind), on: loop) { answer in
            guard case .absence(let found) = answer else { unreachable("absence was asked") }
            body(found)
        }
    }

    /// Answers every open question with `.overloaded` and ends the threads; returns when they have
    /// ended (a few milliseconds). Not from an event loop. Later questions get the same answer.
    package func shutdown() { self.engine.shutdown() }

    private func ask(
        _ question: Question, on loop: any EventLoop, _ body: @escaping @Sendable (Answer) -> Void
    ) {
        guard let known = self.recent.answer(to: question) else {
            return self.engine.ask(question, on: loop, body)
        }
        Self.deliver(known, on: loop, body)
    }

    private static func deliver<Answer: Sendable>(
        _ answer: Answer, on loop: any EventLoop, _ body: @escaping @Sendable (Answer) -> Void
    ) {
        if loop.inEventLoop {
            body(answer)
        } else {
            loop.execute { body(answer) }
        }
    }
}

/// Why the resolver cannot start.
package struct ResolverError: Error, Equatable, Sendable {
    package let label: StaticLabel
    package let detail: String
    package let remedy: String
}
