// HostSelector.swift - chooses which address of a destination's hosts gets the next connection.
//
// New mail goes to the most preferred host that has not failed lately. Mail that a host has refused
// goes to the best host that it has not tried.
//
// A search lasts for as long as mail waits and no connection is ready. An address that fails is out
// for the rest of the search. The search has ten minutes, and keeps 30 seconds of them for each
// later MX preference. For example, the first of three MX hosts is given up after nine minutes,
// however many addresses it has.
//
// A machine with IPv4 and IPv6 has two source addresses, and a provider may block only one of them.
// Among equally preferred MX hosts, new mail without an IP pool uses the first family of
// `delivery.source`, or else IPv4. Refused mail keeps its family, unless that family cannot connect
// or lacks a reverse name.
//
// Never     reads a clock or opens a socket: Destination does.
// Standard  RFC 5321 §5.1: the preference of MX records comes before that of a family.
// See       HostPlan (the order); AddressFamily; Docs/Guides/Throttling.md#throttling.

import NIOCore
import Primitives

struct HostSelector {
    enum Limit {
        /// How long an address is skipped after a failure, at least.
        static let pause = TimeAmount.seconds(60)
        /// The time of an attempt. Beside the `reserve` of nine further preferences, the best host
        /// still gets the five minutes that RFC 5321 §4.5.3.2.1 allows for its greeting.
        static let attempt = TimeAmount.minutes(10)
        /// The part of that time which is kept for each later preference.
        static let reserve = TimeAmount.seconds(30)
        /// If a connection is not ready after this time, another address starts beside it.
        static let stagger = TimeAmount.seconds(3)
    }

    /// Best first.
    private(set) var all: [PlannedHost] = []
    private var failures: [(host: PlannedHost, time: NIODeadline)] = []
    private var foreignNames: Set<String> = []
    /// The family of the mail's last attempt, if the mail must use it again.
    private let boundFamily: AddressFamily?
    private var sourceFamilies = AddressFamily.allCases
    private var firstFamily: AddressFamily?

    /// The search has had no ready connection since this time.
    private(set) var searchBegan: NIODeadline
    /// The time for which the search has waited for hosts.
    private var searched = TimeAmount.zero
    private var countedAt: NIODeadline

    init(boundTo family: AddressFamily?, _ now: NIODeadline) {
        self.boundFamily = family
        self.searchBegan = now
        self.countedAt = now
    }

    // MARK: - Events

    /// Adopts a new plan. Hosts that remain keep their pause. The search remembers the others too,
    /// because the next plan may have them again.
    mutating func use(_ planned: [PlannedHost]) {
        self.all = planned
        let began = self.searchBegan
        self.failures.removeAll {
            $0.time < began && !planned.contains(where: $0.host.isEquivalent)
        }
    }

    /// - Parameters:
    ///   - families: those of the source addresses.
    ///   - first: goes first among equally preferred hosts; nil if the families are equal.
    mutating func useSources(_ families: [AddressFamily], first: AddressFamily?) {
        self.sourceFamilies = families
        self.firstFamily = first
    }

    mutating func use(foreignNames: Set<String>) { self.foreignNames = foreignNames }

    mutating func forget(_ now: NIODeadline) {
        self.all = []
        self.failures = []
        self.restartSearch(now)
    }

    /// Call when a connection is ready, or no mail waits.
    mutating func restartSearch(_ now: NIODeadline) {
        self.searchBegan = now
        self.searched = .zero
        self.countedAt = now
    }

    /// Call at each tick at which connections are opening. No host is charged with a wait for our
    /// own limits, or with a time in which this process did not run.
    mutating func countSearchTime(_ now: NIODeadline) {
        self.searched += min(now - self.countedAt, NodeHandover.Limit.tickGap)
        self.countedAt = now
    }

    mutating func failed(_ host: PlannedHost, _ now: NIODeadline) {
        self.opened(host)
        if !self.all.isEmpty { self.failures.append((host, now)) }
    }

    mutating func opened(_ host: PlannedHost) {
        self.failures.removeAll { $0.host.isEquivalent(to: host) }
    }

    // MARK: - Usable hosts

    /// The hosts that are neither paused nor out of this search, best first.
    func up(_ now: NIODeadline) -> [PlannedHost] {
        self.all.filter { self.isUp($0, since: self.searchBegan, now) }
    }

    /// - Parameter start: a failure from this time on excludes the host beyond its pause.
    private func isUp(_ host: PlannedHost, since start: NIODeadline, _ now: NIODeadline) -> Bool {
        !self.isOutOfTime(host)
            && !self.failures.contains {
                $0.host.isEquivalent(to: host) && ($0.time >= start || now < $0.time + Limit.pause)
            }
    }

    /// Whether the rest of the search's time belongs to less preferred hosts, or none is left.
    func isOutOfTime(_ host: PlannedHost) -> Bool {
        guard self.searched > .zero else { return false }
        let later = Set(self.all.lazy.map(\.preference).filter { $0 > host.preference })
        return self.searched + Limit.reserve * later.count >= Limit.attempt
    }

    /// The hosts that are up and that one of the source addresses reaches, best first.
    func reachable(_ now: NIODeadline) -> [PlannedHost] {
        self.up(now).filter { self.sourceFamilies.contains($0.family) }
    }

    /// Whether the host is not the provider's. Anyone can list a provider's host beside their own,
    /// so such a host must not speak for the provider.
    func isForeign(_ host: PlannedHost) -> Bool { self.foreignNames.contains(host.name) }

    /// Returns whether mail that this attempt has not bound to a family may go to `host`. Mail
    /// leaves the family of its last attempt only if that family cannot connect.
    func admits(_ host: PlannedHost, _ now: NIODeadline) -> Bool {
        guard let family = self.boundFamily, host.family != family else { return true }
        return !self.reachable(now).contains { $0.family == family }
    }

    /// Returns whether the batch has yet to try `host`, and may use the host's family.
    func may(_ batch: RecipientBatch, goTo host: PlannedHost, _ now: NIODeadline) -> Bool {
        !batch.tried.contains(host.address)
            && batch.family.map { $0 == host.family } ?? self.admits(host, now)
    }

    /// Whether a new connection to the host may open for the batch. Another host's answer restarts
    /// the search, but a moved batch does not return to an address that has failed while it waited.
    func isLeft(_ host: PlannedHost, for batch: RecipientBatch, _ now: NIODeadline) -> Bool {
        self.may(batch, goTo: host, now)
            && (batch.tried.isEmpty || self.isUp(host, since: batch.arrivedAt, now))
    }

    /// Whether the batch has another host to try if `host` refuses it. Called for each message.
    func hasAlternative(to host: PlannedHost, for batch: RecipientBatch, _ now: NIODeadline) -> Bool
    {
        self.all.contains {
            $0.address != host.address && !batch.tried.contains($0.address)
                && self.isUp($0, since: batch.arrivedAt, now)
        }
    }

    // MARK: - The choice

    /// Returns the candidates that new mail may use. If one of the best is of the first family,
    /// only that family is left, since IPv6 often lacks a reverse name and SPF.
    func forNewMail(among candidates: [PlannedHost], _ now: NIODeadline) -> [PlannedHost] {
        self.preferred(candidates.filter { self.admits($0, now) })
    }

    private func preferred(_ hosts: [PlannedHost]) -> [PlannedHost] {
        guard hosts.count > 1, let family = self.firstFamily else { return hosts }
        let first = hosts.filter { $0.family == family }
        return first.first?.preference == hosts[0].preference ? first : hosts
    }

    /// Picks the best candidate that the batch has not tried.
    func pick(for batch: RecipientBatch, among candidates: [PlannedHost], _ now: NIODeadline)
        -> PlannedHost?
    {
        self.preferred(candidates.filter { self.isLeft($0, for: batch, now) }).first
    }

    /// Picks an address to start beside one that has not answered. A backup MX or the second family
    /// must not get mail only because the better choice is slow.
    ///
    /// - Parameter isFree: whether the address has no connection, and is not avoided.
    func pick(
        beside slow: PlannedHost, for batch: RecipientBatch, _ now: NIODeadline,
        where isFree: (IPAddress) -> Bool
    ) -> PlannedHost? {
        let equals = self.reachable(now).filter {
            $0.preference == slow.preference && self.isLeft($0, for: batch, now)
        }
        return self.preferred(equals).first { isFree($0.address) }
    }

    /// Picks the most preferred candidate for new mail, and the least used among equals.
    ///
    /// - Parameters:
    ///   - avoided: until when each address is tried last.
    ///   - connected: the host of each present connection.
    func pick(
        among candidates: [PlannedHost], avoided: [IPAddress: NIODeadline],
        connected: [PlannedHost], _ now: NIODeadline
    ) -> PlannedHost? {
        let usable = self.forNewMail(among: candidates, now)
        // Among hosts that have all refused, the earliest refusal goes first.
        let refusals = usable.map { avoided[$0.address] ?? now }
        let earliest = refusals.min()
        let hosts = zip(usable, refusals).filter { $1 == earliest }.map(\.0)
        let equals = hosts.filter { $0.preference == hosts[0].preference }
        let uses = equals.map { host in connected.count { $0.address == host.address } }
        return uses.min().flatMap(uses.firstIndex).map { equals[$0] }
    }
}
