// PendingLookup.swift - a DNS lookup in flight and its individual queries.

import DequeModule
import Glibc
import NIOCore
import Primitives

/// Identifies a lookup. Identical concurrent lookups are coalesced.
struct Question: Hashable, Sendable {
    enum Kind: Hashable, Sendable {
        case mx, v4
        /// AAAA and A at the same time.
        case addresses
        /// A configured host name, to which the hosts file and the search list apply.
        case host(ipv6: Bool)
        /// Checks that every server gives a negative answer.
        case absentMX, absentAddresses
        /// TXT, PTR or CNAME. Answers are not cached.
        case texts(DNSType)
        /// Only libunbound caches these, except that a domain is unsigned.
        case proof(DNSType)

        /// Whether DANE depends on the answer.
        var isForDANE: Bool {
            switch self {
            case .mx, .v4, .addresses, .proof: true
            case .host, .absentMX, .absentAddresses, .texts: false
            }
        }
    }
    var name: String
    var kind: Kind
    /// An unsigned MX record has named the host, so DANE cannot apply (RFC 7672 §2.2.1).
    var followsUnsigned = false
    /// For TXT: that there is no record may come from the cache.
    var remembersAbsence = false
}

/// An answer and how long it may be cached. A nil lifetime forbids caching.
enum Answer: Sendable {
    case mx(MXAnswer, lifetime: Duration?)
    case addresses(AddressAnswer, lifetime: Duration?)
    case absence(AbsenceAnswer)
    case texts(Result<[String], DNSFailure>)
    case proof(Result<Proof, DNSFailure>)

    /// The same failure for any kind of question.
    static func failed(_ failure: DNSFailure, _ kind: Question.Kind) -> Answer {
        switch kind {
        case .mx: .mx(.failed(failure), lifetime: nil)
        case .v4, .addresses, .host: .addresses(.failed(failure), lifetime: nil)
        case .absentMX, .absentAddresses: .absence(.disputed(failure.reason))
        case .texts: .texts(.failure(failure))
        case .proof: .proof(.failure(failure))
        }
    }

    /// The answer for an invalid DNS name.
    static func noName(_ kind: Question.Kind) -> Answer {
        switch kind {
        case .mx: .mx(.noDomain, lifetime: nil)
        case .v4, .addresses, .host: .addresses(.noDomain, lifetime: nil)
        case .absentMX, .absentAddresses: .absence(.agreed)
        case .texts: .texts(.success([]))
        case .proof: .proof(.success(Proof()))
        }
    }
}

/// A caller waiting for an answer.
struct Waiter: Sendable {
    let loop: any EventLoop  // existential: loops of any group, once per question
    let body: @Sendable (Answer) -> Void

    func take(_ answer: Answer) {
        let body = self.body
        self.loop.execute { body(answer) }
    }
}

/// One question and all who wait for its answer. Confined to the resolver's thread.
final class PendingLookup {
    enum Origin {
        case question(Question)
        /// A query from libunbound and the address to reply to.
        case validator(UnboundContext, message: [UInt8], from: sockaddr_in)
        /// A health probe of one server.
        case trial(NameServer)
        case rootCheck
    }
    let origin: Origin
    var waiters: [Waiter]
    var parts: [QuestionPart] = []
    /// Names of a configured host that are still to be tried, the next one last.
    var candidates: [String] = []
    /// The last failure among the candidate names tried.
    var failure: DNSFailure?
    /// The lookup counts toward the in-flight limit.
    var hasBegun = false
    var isOver = false

    init(_ origin: Origin, _ waiters: [Waiter]) {
        self.origin = origin
        self.waiters = waiters
    }

    var hasAddresses: Bool { self.parts.contains { $0.result?.addresses.isEmpty == false } }
}

/// One name and type, asked of the servers in turn or of libunbound.
final class QuestionPart {
    /// A retain cycle, broken when the lookup ends. Late responses can still reach the lookup.
    let lookup: PendingLookup
    let type: DNSType
    /// Changes as CNAMEs are followed.
    var name: String
    var aliases = 0
    /// If set, only this server is queried.
    let only: NameServer?
    /// It tests TCP, so its failure says nothing about a server's other answers.
    var usesTCP = false
    var servers: [NameServer] = []
    var failover = ServerFailover([])
    /// Incremented on each restart. Responses from earlier rounds are ignored.
    var round = 0
    /// Weak, since an attempt holds its part.
    weak var latest: Attempt?
    /// While libunbound has the query: its async id and the retained callback context.
    var validation: (id: Int32, box: UnsafeMutableRawPointer)?
    /// The most recent server failure.
    var failure: DNSFailure?
    var result: DNSResult?
    /// A server's raw response to a query from libunbound.
    var reply: [UInt8]?

    init(_ lookup: PendingLookup, _ type: DNSType, _ name: String, only: NameServer? = nil) {
        self.lookup = lookup
        self.type = type
        self.name = name
        self.only = only
    }

    var isOver: Bool { self.result != nil || self.lookup.isOver }
}

/// A recently sent, unanswered query that counts toward the burst limit.
final class RecentQuery {
    fileprivate(set) var isOver = false
}

/// Limits how many queries are sent at once. A thousand would overflow a socket's receive buffer
/// (256 small packets by default), and each loss costs seconds.
struct BurstLimiter {
    private var timers = TimerQueue<RecentQuery>(after: Resolver.Limits.burstTime)
    private var count = 0

    var hasRoom: Bool { self.count < Resolver.Limits.burst }

    mutating func begin(at now: Instant) -> RecentQuery {
        let question = RecentQuery()
        self.count += 1
        self.timers.add(question, at: now)
        return question
    }

    /// Frees the slot of an answered or expired query.
    mutating func end(_ question: RecentQuery) {
        if question.isOver { return }
        question.isOver = true
        self.count -= 1
    }

    mutating func expire(at now: Instant) {
        while let question = self.timers.popDue(now) { self.end(question) }
    }

    /// When the next slot expires.
    mutating func next() -> Instant? {
        self.timers.trim { $0.isOver }
        return self.timers.next
    }
}

/// A FIFO queue of timers that all have the same delay.
struct TimerQueue<Element> {
    let delay: Duration
    private var rows = Deque<(element: Element, due: Instant)>()

    init(after delay: Duration) { self.delay = delay }

    var next: Instant? { self.rows.first?.due }
    var elements: [Element] { (0..<self.rows.count).map { self.rows[$0].element } }

    mutating func add(_ element: Element, at now: Instant) {
        self.rows.append((element, now + self.delay))
    }

    /// Removes finished elements from the front.
    mutating func trim(_ isOver: (Element) -> Bool) {
        while let first = self.rows.first, isOver(first.element) { _ = self.rows.popFirst() }
    }

    /// Removes and returns the first element if it is due.
    mutating func popDue(_ now: Instant) -> Element? {
        guard let first = self.rows.first, first.due <= now else { return nil }
        return self.rows.popFirst()?.element
    }
}
