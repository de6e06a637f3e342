// Zone.swift - the DNS answers that a plan is computed from.
//
// Problem   which names a plan needs depends on the answers: an SPF record names further records.
//           The computation should still be pure, and independent lookups should run in parallel.
// Rule      a question without an answer counts as a failed lookup, and is noted in `unanswered`.
//           The driver looks these questions up, and repeats the computation until none is left.
// Example   the first run asks for the TXT records of example.com. The second run finds
//           `include:_spf.example.net` there and asks for that name. The third run is complete.
// See       DNSClient.compute, which is the driver.

import DKIM
package import Primitives

/// Names are in lower case, and have no final dot. One computation uses a zone at a time.
package final class Zone {
    package enum Question: Hashable, Sendable {
        case texts(String)
        /// The A and AAAA records.
        case addresses(String)
        /// Only the A records. An answer to `addresses` can hide that their lookup has failed.
        case ipv4Addresses(String)
        /// Each answer is a preference, a space and a host.
        case exchangers(String)
        /// The CNAME record.
        case alias(String)
        /// The PTR records.
        case names(IPAddress)
    }

    package struct Failure: Error, Hashable, Sendable {
        package static let late = Failure("the DNS has not answered in time")

        package let reason: String

        package init(_ reason: String) { self.reason = reason }
    }

    package typealias Answer = Result<[String], Failure>

    /// A label that no zone is expected to have, so that only a wildcard answers for it.
    private static let unusedLabel = "ph-wildcard-test"

    /// The MX record of a domain that accepts no mail (RFC 7505).
    package static let nullMX = "0 ."

    private var answers: [Question: Answer] = [:]
    private var asked: Set<Question> = []
    /// In the order in which they were first asked.
    package private(set) var unanswered: [Question] = []

    package init() {}

    /// - Parameter found: one answer for each question of `unanswered`.
    package func learn(_ found: [Answer]) {
        for (question, answer) in zip(self.unanswered, found) { self.answers[question] = answer }
        self.unanswered = []
    }

    private func answer(_ question: Question) -> Answer {
        if let known = self.answers[question] { return known }
        if self.asked.insert(question).inserted { self.unanswered.append(question) }
        return .failure(.late)
    }

    package func texts(_ name: String) throws(Failure) -> [String] {
        try self.answer(.texts(name)).get()
    }

    package func addresses(_ name: String) throws(Failure) -> [IPAddress] {
        try self.answer(.addresses(name)).get().sorted().compactMap { IPAddress($0) }
    }

    func ipv4Addresses(_ name: String) throws(Failure) -> [IPAddress] {
        try self.answer(.ipv4Addresses(name)).get().sorted().compactMap { IPAddress($0) }
    }

    /// The values of the MX records, such as "10 mx.example.com".
    func exchangerRecords(_ name: String) throws(Failure) -> [String] {
        try self.answer(.exchangers(name)).get().sorted()
    }

    /// The hosts of the MX records. A null MX record has none.
    package func exchangers(_ name: String) throws(Failure) -> [String] {
        try self.exchangerRecords(name).filter { $0 != Self.nullMX }
            .map { String($0.drop { $0 != " " }.dropFirst()) }
    }

    func names(of address: IPAddress) throws(Failure) -> [String] {
        try self.answer(.names(address)).get().sorted()
    }

    /// The target of a CNAME record at exactly this name. No other record may be added beside it.
    package func alias(of name: String) throws(Failure) -> String? {
        guard let target = try self.answer(.alias(name)).get().first else { return nil }
        return try self.isWildcard(name, Question.alias) ? nil : target
    }

    /// Whether the records of this kind come from a wildcard, and not from the name itself.
    ///
    /// A wildcard answers for a name's siblings. It also answers for the names below that name,
    /// but only while the name itself does not exist (RFC 4592 §2.2.1).
    package func isWildcard(_ name: String, _ kind: (String) -> Question) throws(Failure) -> Bool {
        let own = Set(try self.answer(kind(name)).get())
        guard !own.isEmpty, PublicSuffixes.organization(of: name) != name else { return false }
        let probes = [Self.unusedLabel + name.drop { $0 != "." }, "\(Self.unusedLabel).\(name)"]
        for answer in probes.map({ self.answer(kind($0)) }) {
            guard Set(try answer.get()) == own else { return false }
        }
        return true
    }
}
