// AddressScenes.swift - scenes with hosts that have several addresses, most of them dead.
//
// The second host is the backup MX, or the fallback of a route. Each seed draws the number of dead
// addresses and the way in which each fails.

import Delivery
import MailQueue
import Primitives
import SMTP
import Settings

extension Stage {
    private static let second = "backup.\(Stage.domain)"
    /// This is longer than invariant 22 allows, so that the invariant reports an endless attempt.
    private var patience: Duration { Truth.leaseTime * self.truth.hops + .seconds(5) }

    static func routeWithFallback(_ settings: inout Settings) {
        var (route, fallback) = (Settings.Route(), Settings.Route())
        fallback.via.host = Self.second
        route.domains = [Self.domain]
        route.via.host = Self.domain
        route.fallbacks = [fallback]
        settings.routes = [route]
    }

    private func deadAddresses(_ counts: ClosedRange<Int>) -> [MailServers.Address] {
        let kinds: [MailServers.Address] = self.world.pick([
            [.drops], [.mute], [.drops, .mute, .refuses],
        ])
        return (0..<self.world.pick(Array(counts))).map { _ in self.world.pick(kinds) }
    }

    /// All addresses are in every plan, so the attempt must find the one that lives.
    private func deadAddresses(beside living: MailServers.Address) -> [MailServers.Address] {
        self.deadAddresses(1...HostPlan.Limit.addressesPerExchanger - 1) + [living]
    }

    private func use(first: [MailServers.Address], second: [MailServers.Address] = [.answers]) {
        self.world.note("the hosts' addresses are \(first) and \(second)")
        self.servers.hasBackups = true
        self.servers.addresses = [Self.domain: first, Self.second: second]
    }

    /// The nodes of a cluster also test a failed path, so only a single node is checked.
    private func expectOneDialEach() {
        let addresses = self.dials.map(\.address)
        self.expect(
            self.truth.nodes.count > 1 || Set(addresses).count == addresses.count,
            "an address is tried twice: \(addresses)")
    }

    /// The second host gets the mail in the first attempt.
    func playSilentHost() {
        self.use(first: self.deadAddresses(3...MailServers.addressesMax))
        let start = self.now
        self.waitForArrival(of: self.send(), within: self.patience)
        self.expect(self.now - start < Truth.leaseTime, "the mail takes \(self.now - start)")
        self.expectOneDialEach()
    }

    /// The attempt reaches the backup MX, and then ends with a suspension.
    func playDeadDomain() {
        let counts = 3...MailServers.addressesMax
        self.use(first: self.deadAddresses(counts), second: self.deadAddresses(counts))
        self.send()
        self.wait(for: "try of the backup", within: self.patience) {
            self.dials.contains(where: \.isAtBackup)
        }
        self.wait(for: "suspension", within: self.patience) {
            let counts = self.truth.queue.core.counts
            return counts.leased == 0 && self.truth.connections.isEmpty
        }
        self.expectOneDialEach()
    }

    /// After a 451, the mail does not return to addresses that have failed before the reply.
    func playDeferringAddress() {
        self.use(
            first: self.deadAddresses(beside: .defers), second: self.deadAddresses(beside: .defers))
        self.send()
        self.wait(for: "deferral", within: self.patience) {
            self.truth.queue.core.counts.deferred == 1
        }
        self.expect(self.dials.contains(where: \.isAtBackup), "the backup is not tried")
        self.expectOneDialEach()
    }

    /// New mail does not wait behind a deferred message that waits for a silent backup.
    func playMailBesideDeferral() {
        self.use(first: [.answers], second: [.mute, .mute, .mute])
        let later = Reply(451, EnhancedCode(4, 3, 0), "later")
        self.script = { stage, _ in
            stage == .recipient && self.steps(.recipient).count == 1 ? .init(reply: later) : nil
        }
        self.send()
        self.wait(.seconds(30))
        self.expect(self.dials.count(where: \.isAtBackup) == 3, "the backup is not tried")
        self.waitForArrival(of: self.send(), within: .seconds(2))
    }

    /// Each silent address costs only seconds, and its connection closes when the mail has left.
    func playOneLiveAddress() {
        let addresses = self.deadAddresses(beside: .answers)
        self.use(first: addresses)
        self.waitForArrival(of: self.send(), within: .seconds(4 * addresses.count))
        self.wait(.seconds(3))
        self.expect(self.truth.connections.count <= 1, "unanswered connections stay open")
        self.expect(!self.dials.contains(where: \.isAtBackup), "the backup is tried")
        self.expectOneDialEach()
    }

    /// A host that greets within the five minutes of RFC 5321 keeps its mail.
    func playSlowSmartHost() {
        let delay = self.world.draw(.seconds(35), .seconds(290))
        self.use(first: self.deadAddresses(beside: .greets(after: delay)))
        self.waitForArrival(of: self.send(), within: delay + .seconds(40))
        self.expect(!self.dials.contains(where: \.isAtBackup), "the fallback is tried")
        self.expectOneDialEach()
    }
}
