// DNSCache.swift - caches DNS answers for their TTL.
//
// Written   only by the resolver's thread, before callers get the answer, so identical queries are
//           not repeated. That thread clears the cache when the servers change, so answers of old
//           servers never return. Other threads only remove answers.
// Read      by any thread.

import Primitives
import Synchronization

final class DNSCache: Sendable {
    private let mx = Mutex(AnswerTable<String, MXAnswer>())
    private let addresses = Mutex(AnswerTable<Question, AddressAnswer>())
    /// Names without a signed MX answer, and names without a TXT record. Most domains have neither
    /// DANE nor MTA-STS, and would else cost two lookups each time their mail resumes.
    private let unsigned = Mutex(AnswerTable<String, Void>())
    private let textless = Mutex(AnswerTable<String, Void>())
    private let clock: @Sendable () -> Instant

    init(clock: @escaping @Sendable () -> Instant) { self.clock = clock }

    func mx(of name: String) -> MXAnswer? { self.mx.withLock { $0.find(name, at: self.clock()) } }

    func addresses(for question: Question) -> AddressAnswer? {
        self.addresses.withLock { $0.find(question, at: self.clock()) }
    }

    func answer(to question: Question) -> Answer? {
        switch question.kind {
        case .mx: self.mx(of: question.name).map { .mx($0, lifetime: nil) }
        case .v4, .addresses, .host:
            self.addresses(for: question).map { .addresses($0, lifetime: nil) }
        case .proof(.mx):
            self.unsigned.withLock { $0.find(question.name, at: self.clock()) }
                .map { .proof(.success(Proof())) }
        case .texts(.txt) where question.remembersAbsence:
            self.textless.withLock { $0.find(question.name, at: self.clock()) }
                .map { .texts(.success([])) }
        case .absentMX, .absentAddresses, .texts, .proof: nil
        }
    }

    func noteAbsence(in result: DNSResult, to question: Question) {
        guard result.failure == nil, let lifetime = DNSResult.usable(result.lifetime) else {
            return
        }
        let end = self.clock() + lifetime
        if result.isUnsigned, question.kind == .mx || question.kind == .proof(.mx) {
            self.unsigned.withLock { $0.store(question.name, (), until: end) }
        } else if question.remembersAbsence, result.isEmpty {
            self.textless.withLock { $0.store(question.name, (), until: end) }
        }
    }

    func store(_ answer: Answer, to question: Question) {
        switch answer {
        case .mx(let found, let lifetime?):
            let end = self.clock() + lifetime
            self.mx.withLock { $0.store(question.name, found, until: end) }
        case .addresses(let found, let lifetime?):
            let end = self.clock() + lifetime
            self.addresses.withLock { $0.store(question, found, until: end) }
        case .mx, .addresses, .absence, .texts, .proof: break
        }
    }

    /// Removes the addresses of a host, however they were asked for.
    func forget(host: String) {
        let kinds: [Question.Kind] = [.v4, .addresses, .host(ipv6: false), .host(ipv6: true)]
        self.addresses.withLock { table in
            for name in [host, host + "."] {
                for kind in kinds {
                    table.remove(Question(name: name, kind: kind))
                    table.remove(Question(name: name, kind: kind, followsUnsigned: true))
                }
            }
        }
    }

    func forget() {
        self.unsigned.withLock { $0 = AnswerTable() }
        self.textless.withLock { $0 = AnswerTable() }
        self.mx.withLock { $0 = AnswerTable() }
        self.addresses.withLock { $0 = AnswerTable() }
    }
}

/// Answers that are still good, at most `Resolver.Limits.remembered`.
struct AnswerTable<Name: Hashable & Sendable, Answer: Sendable>: Sendable {
    private var rows: [Name: (answer: Answer, end: Instant)] = [:]
    private let limit: Int

    init(limit: Int = Resolver.Limits.remembered) { self.limit = limit }

    var count: Int { self.rows.count }

    func find(_ name: Name, at now: Instant) -> Answer? {
        guard let row = self.rows[name], now < row.end else { return nil }
        return row.answer
    }

    mutating func remove(_ name: Name) { self.rows[name] = nil }

    /// A full table is cleared, which is cheaper than eviction by age.
    mutating func store(_ name: Name, _ answer: Answer, until end: Instant) {
        if self.rows.count >= self.limit && self.rows[name] == nil { self.rows.removeAll() }
        self.rows[name] = (answer, end)
    }
}
