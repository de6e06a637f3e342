// HostContact.swift - who talks to whom on one connection, and how the judge sees its attempts.
//
// A reply means little without its circumstances. For example, "550 blocked" from a provider's MX
// host may pause one source address, while the same reply from an LMTP server concerns only one
// mailbox. This type holds those circumstances. It has no socket and no SMTP session, so the types
// that classify, record and report a result cannot change the course of a transaction.
//
// Cost      mail for a provider without failures, charges or limited domains builds no attributes.
// Threads   confined to its loop.
// See       ClientConnection; Throttle/Judging/NodeJudge.swift, which decides.

import Charges
import MailPolicy
import NIOCore
import Networking
import NodeAPI
import Primitives
import QueueModel
import SMTP
import Settings
import Throttle

final class HostContact {
    let owner: DeliveryLoop
    let host: PlannedHost
    /// Whose mail the connection carries now. It may pass to another destination of the provider.
    var destination: Destination
    let sendingIP: SendingIP
    /// This is nil for a direct connection.
    let proxy: Settings.Proxy?
    /// See `HostSelector.isForeign`.
    let isForeign: Bool
    let options: ClientOptions
    /// Why the connection does not try TLS.
    private(set) var plaintextReason: String?
    let openedAt: NIODeadline
    /// When the last transaction began or, before the first one, the connection.
    var begunAt: NIODeadline
    var transactions = 0
    var eximSigns = EximSigns()
    /// The connection takes no more work.
    var isStopping = false

    init(to host: PlannedHost, _ destination: Destination, from sendingIP: SendingIP) {
        self.host = host
        self.sendingIP = sendingIP
        self.proxy = destination.proxies.proxy(of: sendingIP, to: host)
        self.isForeign = destination.hosts.isForeign(host)
        self.destination = destination
        self.owner = destination.owner
        self.openedAt = destination.owner.now
        self.begunAt = self.openedAt
        let routing = destination.owner.routing
        let hostOptions = destination.hostOptions
        var options = ClientOptions(helo: sendingIP.helo ?? routing.helo, remoteHost: host.name)
        options.dialect = hostOptions.dialect
        options.tls = host.tls?.level ?? hostOptions.tls
        options.beginsWithTLS = hostOptions.beginsWithTLS
        options.credentials = hostOptions.credentials
        options.credentials?.isToken = hostOptions.oauth != nil
        options.hiddenExtensions = Self.hiddenExtensions(at: destination)
        options.isRouted = hostOptions.isRouted
        options.relaysForUs = destination.owner.relaying.contains(destination.name)
        // Send a password without TLS only to loopback, or if the route disables TLS.
        options.authenticatesInPlain =
            hostOptions.tls == .none
            || host.address.isLoopback && self.proxy?.isOnThisMachine ?? true
        if options.tls == .may && !hostOptions.beginsWithTLS {
            let reason = destination.owner.plaintextFallback.reason(at: host.address)
            options.hasFallenBack = destination.owner.plaintextFallback.take(
                host.address, at: SystemClock.bootTime())
            if options.hasFallenBack {
                options.tls = .none
                self.plaintextReason = reason
            }
        }
        options.timeouts = routing.timeouts
        self.options = options
    }

    /// The offers to ignore: those of the route, of the provider and of the provider "*".
    private static func hiddenExtensions(at destination: Destination) -> Set<String> {
        let byProvider = destination.owner.routing.hiddenExtensions
        guard !byProvider.isEmpty else { return destination.hostOptions.hiddenExtensions }
        var provider = destination.host.provider
        // A loop without throttling, such as that of `check route`, has not joined the provider.
        if case .domain(let domain, _) = destination.target {
            let exchangers = destination.hosts.all.map {
                (preference: $0.preference, host: $0.name)
            }
            provider =
                destination.owner.routing.providers.provider(domain: domain, exchangers: exchangers)
                .name
        }
        let words = [Settings.Provider.allName, provider].flatMap { byProvider[$0] ?? [] }
        return destination.hostOptions.hiddenExtensions.union(words)
    }

    var hostRole: HostRole {
        let hostOptions = self.destination.hostOptions
        guard hostOptions.isRouted, hostOptions.dialect == .smtp else { return .exchanger }
        let route = self.destination.host.hop?.settings
        let signsIn = hostOptions.credentials != nil || hostOptions.identity != nil
        // A fallback names no recipients either.
        let takesAll = route.map {
            $0.domains.contains("*") || $0.domains.isEmpty && !$0.to.isStated
        }
        return signsIn || takesAll == true ? .smartHost : .routed
    }

    /// The connection is replaced after this many transactions.
    var messageLimit: Int {
        self.sendingIP.tuner.messagesPerConnection(
            stated: self.destination.hostOptions.messagesPerConnection,
            isEarned: self.eximSigns.areAbsent && self.speaksForProvider)
    }

    /// The present transaction is beyond the number that every host is known to take.
    var isBeyondUsualLength: Bool { self.transactions >= ThrottleTuner.usualMessages }

    /// Neither the settings nor the table of providers limits the messages of a connection.
    var learnsMessageLimit: Bool {
        self.destination.hostOptions.messagesPerConnection == nil
            && self.sendingIP.tuner.provider.messagesPerConnection == nil
    }

    /// Whether the length of the connection may have caused this refusal. Hosts word their limits
    /// in any way, so only the code for a missing mailbox rules that out. Exchange uses 5.1.10.
    func mayBeSessionLimit(_ reply: Reply) -> Bool {
        self.isBeyondUsualLength && reply.enhanced != EnhancedCode(5, 1, 1)
            && reply.enhanced != EnhancedCode(5, 1, 10)
    }

    var origin: ConnectionSource {
        var origin = ConnectionSource(address: self.sendingIP.address)
        guard self.destination.sources.hasBothFamilies else { return origin }
        origin.family = self.host.family
        let now = self.owner.now
        origin.isOtherFamilyOpen = self.destination.sources.isOpen(
            self.host.family.other, to: self.destination.hosts.up(now), now)
        return origin
    }

    /// The last transaction, or else the connection, began at this queue time.
    var beginning: QueueTime {
        self.owner.judge.time.earlier(by: Instant(self.owner.now) - Instant(self.begunAt))
    }

    /// False after a reload has changed the route's sign-in, or has removed the route.
    var hasCurrentRoute: Bool { !self.destination.isAbandoned && !self.isStopping }

    /// Returns whether an MX host turns out to be this cluster, such as its load balancer.
    ///
    /// A host that a route names is exempt, because a filter may pass on the greeting of the
    /// listener to which it returns the mail.
    func isOwnCluster(greeting: Reply) -> Bool {
        guard greeting.lines.contains(where: self.owner.routing.relayIdentity.isOwnGreeting) else {
            return false
        }
        if self.destination.hostOptions.isRouted {
            guard case .exchangers(let domain, let port) = self.destination.target,
                domain != self.host.name || port == self.owner.routing.port
            else { return false }
        } else if self.destination.hosts.all.contains(where: {
            $0.preference < self.host.preference
        }) {
            // A backup MX waits for the better host, since any route may bring the mail back here.
            return true
        } else if let hop = self.owner.routing.table.writtenHop(
            for: Recipient(address: "postmaster@\(self.destination.domain)"), from: .stranger),
            !hop.settings.isDirect, !hop.hasDirectFallback
        {
            // A client's mail returns as incoming mail, for which the domain has a route.
            return false
        }
        return true
    }

    /// Notes a 5yz that the host has given before any mail.
    ///
    /// - Returns: whether the host counts as unreachable, although it has answered. A host that
    ///   says "not now" to every connection would otherwise only slow its mail down.
    func noteForFallback(_ failure: ClientFailure) -> Bool {
        guard self.destination.host.hop?.fallback != nil, failure.speaker == .host,
            !failure.stage.isTransaction
        else { return false }
        guard failure.reply.isPermanent else {
            return self.destination.connections.allSatisfy(\.isOpening)
        }
        self.destination.noteRefusal()
        self.owner.service?.closeCircuit(for: self.destination.name)
        return false
    }

    // MARK: - Before a transaction

    func attempt(of lease: Lease) -> Attempt {
        var attempt = self.destination.gate.attempt(of: lease, self.sendingIP, self.host)
        attempt.begunAt = Instant(self.begunAt)
        return attempt
    }

    /// Returns the verdict for mail that must wait for a limit of its domain, or nil.
    func domainVerdict(for lease: Lease) -> Verdict? {
        guard self.destination.provider.limitsDomains else { return nil }
        let attempt = self.attempt(of: lease)
        let verdict = self.owner.judge.with { $0.admitDomain(attempt) }
        if verdict == nil, attempt.domains.signingDomains != nil { lease.hasDomainTurn = true }
        return verdict
    }

    /// Returns the verdict for a signed message that must wait for one of its domains, or nil.
    /// The signing domains are known only after signing, so a message passes the gate twice.
    func verdictAfterSigning(for lease: Lease) -> Verdict? {
        let waiting =
            lease.signedWith == nil
            ? nil : self.destination.gate.admit(lease, self.sendingIP, self.host)
        guard var verdict = waiting ?? self.domainVerdict(for: lease) else { return nil }
        if verdict.isUntried { self.attempt(of: lease).noteSigners(in: &verdict) }
        return verdict
    }

    // MARK: - After a transaction

    func countResult(of lease: Lease, isRefused: Bool) {
        guard !lease.isIncoming else { return }
        self.sendingIP.refusedMail.count(
            client: lease.delivery.work.throttling.sender, route: lease.nextHost,
            isRefused: isRefused)
    }

    /// Returns the rulings that a verdict of this transaction must carry.
    func tellJudge(accepted lease: Lease) -> [SpamRuling] {
        guard
            !lease.delivery.work.throttling.earlier.isEmpty
                || self.owner.judge.isWatching(lease.delivery, at: self.sendingIP.key.provider),
            self.speaksForProvider
        else { return [] }
        let attempt = self.attempt(of: lease)
        return self.owner.judge.with { $0.accepted(attempt) }
    }

    /// Returns the final verdict for one recipient. Without a judgement, the host did not refuse.
    func judged(_ verdict: Verdict, _ judgement: Judgement?, of lease: Lease, at position: Int)
        -> Verdict
    {
        guard let judgement, self.speaksForProvider else { return verdict }
        var attempt = self.attempt(of: lease)
        attempt.recipient = lease.delivery.recipients[position].recipient.address
        attempt.account = lease.delivery.client.account
        self.describeSource(&attempt, of: lease)
        return self.owner.judge.with { $0.review(verdict, judgement, attempt) }
    }

    /// Anyone can list their own host beside a provider's hosts, and a mailbox is no provider.
    private var speaksForProvider: Bool {
        !self.isForeign && self.options.dialect == .smtp
    }

    /// Adds what the judge must know about the source address to review a refusal.
    func describeSource(_ attempt: inout Attempt, of lease: Lease) {
        self.destination.gate.compareSources(&attempt, of: lease)
        attempt.isAtSmartHost = self.hostRole == .smartHost
        attempt.isIncoming = lease.delivery.client == .stranger
        let isUnbound = self.sendingIP.address == nil && self.owner.routing.source.isEmpty
        attempt.usesUnstatedIPv6 = isUnbound && !self.host.address.isV4
        attempt.hasOtherFamily =
            attempt.usesUnstatedIPv6 || isUnbound && self.destination.sources.hasBothFamilies
        // A smart host counts the mail of a login, from whichever address it comes.
        if isUnbound, self.options.isRouted { attempt.mayShareAddress = true }
        attempt.isAtKnownProvider =
            self.sendingIP.tuner.provider.isNamed || self.hostRole != .exchanger
    }

    /// Whether the mail's retry from another address will show if this refusal is the sender's
    /// problem. Until then, no alert names the sender's domain.
    func retriesElsewhere(_ lease: Lease, after reply: Reply, _ judgement: Judgement) -> Bool {
        guard judgement.action == .nothing,
            self.hostRole != .smartHost, !lease.delivery.throttling.earlier.has(.refusedFor)
        else { return false }
        var attempt = self.attempt(of: lease)
        let kind = FailureKind(judgement, reply, isSigned: attempt.mail[.signingDomain] != nil)
        let mayBeSPF = kind == .spf || kind == .unauthenticated && reply.mayConcernSPF
        guard mayBeSPF || kind == .hostName else { return false }
        self.destination.gate.compareSources(&attempt, of: lease)
        return attempt.substitute != .none
    }

    var bindsDeferrals: Bool { self.options.dialect == .smtp }

    /// Binds a host's 4xx reply to this connection's address, where the judge does not see the
    /// reply. For example, the next host may be unreachable, so that this verdict is the last one.
    func bound(_ verdict: Verdict, of lease: Lease) -> Verdict {
        guard self.bindsDeferrals, verdict.replyClass != nil, !verdict.facts.has(.deferredFrom),
            verdict.facts[text: .source] != self.host.family.other.rawValue
        else { return verdict }
        var verdict = verdict
        verdict.bindToSource(of: self.attempt(of: lease))
        return verdict
    }
}
