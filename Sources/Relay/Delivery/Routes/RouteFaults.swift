// RouteFaults.swift - reports routing faults that an operator can fix.
//
// Takes     host lookup results, transaction results, unreachable destinations.
// Gives     faults for `cluster status`, and a warning when one begins. A fault ends when the host
//           accepts a message, except for a relay denial whose mail is still queued.
// See       ProblemSet (how long each fault lasts), Advice (the remedies).

import Logging
import MailPolicy
import NodeAPI
import SMTP
import Settings
import Throttle

extension DeliveryLoop {
    static func problem(
        at host: String, _ reply: Reply, _ advice: Advice, effect: String = "mail waits",
        fault: String = "cannot be used"
    ) -> StatusReason {
        StatusReason(
            .hostUnusable, "\(effect): the next hop \(host) of a route \(fault)",
            remedy: advice.remedy()
        ).about(.host, host).quoting(Self.text(reply))
    }

    /// - Parameter fault: nil: a host was found, which does not prove that the host is usable.
    func noteSearch(_ fault: StatusReason?, of destination: Destination) {
        if var fault {
            // No stranger controls the DNS of the relay's own domains.
            fault.needsAttention =
                self.routing.servedDomains?.pattern(of: destination.domain) != nil
            let line: Logger.Message =
                fault.label == .comesBack
                ? "mail would come back to this node" : "the next host of a route is not found"
            self.raise(fault, of: destination, line)
        } else if self.lacksHost(destination) {
            self.forgetFault(of: destination)
        }
    }

    private func lacksHost(_ destination: Destination) -> Bool {
        self.faults[destination.name].map { $0.label != .hostUnusable } ?? false
    }

    /// Reports that a route's next host does not answer or refuses our connections.
    func noteUnreachable(_ destination: Destination, _ reply: Reply) {
        guard destination.hostOptions.isRouted, !destination.isAbandoned,
            !self.lacksHost(destination)
        else { return }
        let advice = Advice(reply.summary, isRoute: true)
        self.raise(Self.problem(at: destination.target.text, reply, advice), of: destination)
    }

    func noteBypassed(_ destination: Destination, _ reply: Reply) {
        guard destination.hostOptions.isRouted else { return }
        var fault = Self.problem(
            at: destination.target.text, reply, Advice(reply.summary, isRoute: true),
            effect: "a fallback gets the mail", fault: "accepts no mail")
        fault.life = .renewed
        self.raise(fault.unconfirmed, of: destination)
    }

    func noteRefusesAll(_ connection: ClientConnection, _ verdict: Verdict, at index: Int) {
        let destination = connection.destination
        let known = self.faults[destination.name]
        let advice = Advice(
            verdict.reply.summary, at: connection.session.refusals[index], verdict.replyClass,
            isRoute: true)
        let fault = Self.problem(
            at: destination.target.text, verdict.reply, advice,
            fault: "refuses mail and accepts none")
        guard known?.life != .whileMailIsRefused || known?.reply != fault.reply else { return }
        self.raise(fault, of: destination, Self.refusalLine)
    }

    private static let refusalLine: Logger.Message =
        "the next host of a route refuses mail from this node"

    /// Records whether a route's next host permits us to relay.
    func noteAnswer(
        _ ending: RecipientEnding, of destination: Destination, mask: (Reply) -> MaskedReply
    ) {
        // Ignore replies on connections whose route has been removed.
        guard destination.hostOptions.isRouted, !destination.isAbandoned else { return }
        if ending.isTaken {
            self.relaying.insert(destination.name)
            self.noteSuccess(at: destination)
        }
        guard case .elsewhere(let reply, by: .host) = ending else { return }
        let masked = mask(reply)
        // A 5yz that does not fail the recipient is such a refusal, unless the sender's words may
        // have made it one.
        guard
            reply.isPermanent && masked.strict == masked.lenient
                || [masked.lenient, masked.strict].allSatisfy(FailureTable.deniesRelay)
        else { return }
        let advice = Advice(reply.summary, .relayDenied, isRoute: true)
        var fault = Self.problem(at: destination.target.text, reply, advice, fault: "refuses it")
        fault.life = .whileMailIsRefused
        self.raise(fault, of: destination, Self.refusalLine)
    }

    func noteSuccess(at destination: Destination) {
        guard !self.faults.isEmpty else { return }
        if self.faults[destination.name]?.life == .whileMailIsRefused {
            // The node keeps this fault while refused mail waits, so each success asks again.
            self.leaseSource.note(nil, of: destination.name)
        } else if self.failingHosts[destination.name]?.judge.refusesAll != true {
            self.forgetFault(of: destination)
        }
    }

    private func forgetFault(of destination: Destination) {
        guard self.faults.removeValue(forKey: destination.name) != nil else { return }
        self.leaseSource.note(nil, of: destination.name)
    }

    private func raise(
        _ fault: StatusReason, of destination: Destination,
        _ line: Logger.Message = "the next host of a route cannot be used"
    ) {
        let before = self.faults.updateValue(fault, forKey: destination.name)
        self.leaseSource.note(fault, of: destination.name)
        guard before?.headline != fault.headline || before?.remedy != fault.remedy else { return }
        var metadata: Logger.Metadata = ["destination": "\(destination.name)"]
        if let route = destination.host.hop?.settings {
            let isPlain = route.isByDomain && !route.domains.isEmpty
            metadata["route"] = "\(isPlain ? route.domains.joined(separator: " ") : route.place)"
        }
        metadata["host"] = fault.subject.map { .string($0.name) }
        metadata["reply"] = fault.reply.map { .string($0) }
        self.log.warning(line, metadata: metadata)
    }
}

extension Target {
    /// The target as shown to operators.
    fileprivate var text: String {
        switch self {
        case .address(let address, let port): "\(Endpoint(host: "\(address)", port: port))"
        case .host(let host, let port), .domain(let host, let port),
            .exchangers(let host, let port):
            "\(host):\(port)"
        case .socket(let path): path
        }
    }
}
