// IntakeMeter.swift - where all submission methods of a node count their answers, on any thread.

package import MailPolicy
import Networking
import Primitives
import SMTP
import Synchronization

package final class IntakeMeter: Sendable {
    /// In place of a reply.
    package static let noAnswer = "no answer, since a filter or the queue hangs"
    package static let noContent =
        "the message stops arriving, as when large packets are lost (MTU)"
    private static let limitReplies = [IntakeRefusal.userLimit, .accountQuota].map(\.reply.summary)
    /// A client can bring these about on any node, so they must take none out of a balancer.
    private static let provokedReplies =
        [IntakeRefusal.accountNotStored.reply.summary]
        + [
            ServerReply.idle, .sessionTooLong, .tooManyErrors, .tooManyMessages,
            .tooManyAuthFailures,
        ]
        .map { "\($0.text)" }
    /// The same for the codes of an address, a mailbox and the protocol (RFC 3463 §2).
    private static let provokedSubjects: [Substring] = ["4.1.", "4.2.", "4.5."]

    private let counts = Mutex(IntakeCounts())
    private let denial: Mutex<(note: StatusReason, client: IPAddress, second: Int)?> = Mutex(nil)

    package init() {}

    private var now: Int { Int(SystemClock.bootTime().nanoseconds / 1_000_000_000) }

    package var totals: IntakeTotals { self.counts.withLock { $0.totals(at: self.now) } }

    package func accepted(among clients: Set<String>) -> (clients: [String], areAll: Bool) {
        self.counts.withLock { $0.accepted(among: clients, at: self.now) }
    }

    /// See `IntakeCounts.isAtFault`.
    package func isAtFault(_ own: IntakeTotals, peers: [IntakeTotals]) -> Bool {
        self.counts.withLock { $0.isAtFault(own, peers: peers, at: self.now) }
    }

    /// The known clients, for `restore` in the next process. Nil if there is nothing to save.
    ///
    /// - Parameter onlyNews: also nil if the last result is still good enough.
    package func save(onlyNews: Bool) -> [UInt8]? {
        let known = self.counts.withLock { counts -> KnownClients? in
            defer { counts.known.hasNews = false }
            let isWanted = onlyNews ? counts.known.hasNews : !counts.known.entries.isEmpty
            return isWanted ? counts.known : nil
        }
        return known?.bytes(at: self.now, wallSeconds: Self.wallSeconds)
    }

    package func restore(_ bytes: [UInt8]) throws {
        let known = try KnownClients(bytes: bytes, at: self.now, wallSeconds: Self.wallSeconds)
        self.counts.withLock { $0.known.add(older: known) }
    }

    /// The machine's own, since a starting node does not know the majority's yet.
    private static var wallSeconds: Int { Int(SystemClock.machineTime().milliseconds / 1000) }

    package func accept(from principal: Principal) {
        self.denial.withLock { if $0?.client == principal.address { $0 = nil } }
        guard principal.mayRelay, !principal.isRelay else { return }
        let (client, now) = (OfferingClient(principal), self.now)
        self.counts.withLock { $0.accept(client, account: principal.account?.name ?? "", at: now) }
    }

    /// - Parameters:
    ///   - account: nil unless the client has proved that it may relay; empty without one.
    ///   - cause: by default it is read from `reply`, as a line of SMTP.
    package func refuse(
        _ client: OfferingClient, account: String? = nil, _ reply: String,
        cause: RefusedClient.Cause? = nil
    ) {
        let (cause, now) = (cause ?? Self.cause(of: reply), self.now)
        self.counts.withLock { $0.refuse(client, account: account, reply, cause, at: now) }
    }

    package func refuse(_ principal: Principal, _ reply: String) {
        guard !principal.isRelay, !principal.isTest else { return }
        let account = principal.account?.name ?? principal.keyAccount ?? ""
        self.refuse(OfferingClient(principal), account: principal.mayRelay ? account : nil, reply)
    }

    /// Notes a stranger's "Relaying denied" if our own settings may be the cause.
    ///
    /// - Parameter routedDomain: the recipient's domain, if a route names it.
    package func deny(_ principal: Principal, routedDomain: String?) {
        guard let address = principal.address, routedDomain != nil || address.isPrivate else {
            return
        }
        let note = StatusReason(
            .clientRefused,
            "\(address) was denied relaying to \(routedDomain ?? "other domains")",
            remedy: routedDomain.map {
                "if you receive that domain's mail, run posthouse config add relay.domains \($0)"
            } ?? "if this is your application and not a load balancer, let it log in, or run "
                + "posthouse config add relay.allow \(address)")
        self.denial.withLock { $0 = (note.weighing(.note), address, self.now) }
    }

    /// The note about the last denial, while it is recent.
    package var denials: [StatusReason] {
        guard let last = self.denial.withLock({ $0 }) else { return [] }
        return self.now - last.second < IntakeCounts.Limit.streakSeconds ? [last.note] : []
    }

    static func cause(of reply: String) -> RefusedClient.Cause {
        guard reply.hasPrefix("4") else { return .client }
        if Self.limitReplies.contains(reply) { return .limit }
        let status = reply.dropFirst(4).prefix(5)
        if Self.provokedSubjects.contains(status.prefix(4)) { return .client }
        if Self.provokedReplies.contains(reply) { return .client }
        return status == "4.3.1" || status == "4.3.2" ? .queue : .node
    }
}

extension OfferingClient {
    fileprivate init(_ principal: Principal) {
        let name = principal.user ?? principal.key?.text ?? ""
        self.init(principal.wayIn, principal.address, name: name)
    }
}
