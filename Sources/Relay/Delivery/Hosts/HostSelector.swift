// HostSelector.swift - chooses which address of a destination's hosts gets the next connection.
//
// New mail goes to the most preferred host that has not failed lately. Mail that a host has refused
// goes to the best host that it has not tried.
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
        /// How long an address is skipped after a failure.
        static let pause = TimeAmount.seconds(60)
    }

    /// Best first.
    private(set) var all: [PlannedHost] = []
    private var failures: [(host: PlannedHost, time: NIODeadline)] = []
    private var foreignNames: Set<String> = []
    /// The family of the mail's last attempt, if the mail must use it again.
    private let boundFamily: AddressFamily?
    private var sourceFamilies = AddressFamily.allCases
    private var firstFamily: AddressFamily?

    init(boundTo family: AddressFamily?) { self.boundFamily = family }

    // MARK: - Events

    /// Adopts a new plan. Hosts that remain keep their pause.
    mutating func use(_ planned: [PlannedHost]) {
        self.all = planned
        self.failures.removeAll { failure in !planned.contains(where: failure.host.isEquivalent) }
    }

    /// - Parameters:
    ///   - families: those of the source addresses.
    ///   - first: goes first among equally preferred hosts; nil if the families are equal.
    mutating func useSources(_ families: [AddressFamily], first: AddressFamily?) {
        self.sourceFamilies = families
        self.firstFamily = first
    }

    mutating func use(foreignNames: Set<String>) { self.foreignNames = foreignNames }

    mutating func forget() { self.use([]) }

    mutating func failed(_ host: PlannedHost, _ now: NIODeadline) {
        self.opened(host)
        if self.all.contains(where: host.isEquivalent) { self.failures.append((host, now)) }
    }

    mutating func opened(_ host: PlannedHost) {
        self.failures.removeAll { $0.host.isEquivalent(to: host) }
    }

    // MARK: - Usable hosts

    /// The hosts that are not paused, best first.
    func up(_ now: NIODeadline) -> [PlannedHost] {
        self.failures.isEmpty ? self.all : self.all.filter { self.isUp($0, now) }
    }

    private func isUp(_ host: PlannedHost, _ now: NIODeadline) -> Bool {
        !self.failures.contains { $0.host.isEquivalent(to: host) && now < $0.time + Limit.pause }
    }

    /// The hosts that are not paused and that one of the source addresses reaches, best first.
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

    /// Whether the batch has another host to try if `host` refuses it. Called for each message.
    func hasAlternative(to host: PlannedHost, for batch: RecipientBatch, _ now: NIODeadline) -> Bool
    {
        self.all.contains {
            $0.address != host.address && !batch.tried.contains($0.address) && self.isUp($0, now)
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
        self.preferred(candidates.filter { self.may(batch, goTo: $0, now) }).first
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
