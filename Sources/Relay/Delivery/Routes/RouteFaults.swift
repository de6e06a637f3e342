// RouteFaults.swift - reports routing faults that an operator can fix.
//
// Takes     host lookup results, transaction results, unreachable destinations.
// Gives     faults for `cluster status`, and a warning when one begins. A fault ends when the host
//           accepts a message, except for a relay denial whose mail is still queued.
// See       DeliveryFaults (how long each fault lasts), HealthInputs (the status texts).

import Logging
import MailPolicy
import NodeAPI
import Primitives
import SMTP
import Settings

extension DeliveryLoop {
    /// - Parameter fault: nil: a host was found.
    func noteSearch(_ fault: DeliveryFault?, of destination: Destination) {
        if let fault { return self.tell(fault, of: destination) }
        switch self.faults[destination.name] {
        case .hostNotFound, .comesBack, .dnsSilent, .noDNSSEC: self.forgetFault(of: destination)
        // A successful lookup does not prove that the host is usable.
        case .unreachable, .bypassed, .turnsUsAway, .refusesAll, nil: break
        }
    }

    /// Reports that a route's next host does not answer or refuses our connections.
    func noteUnreachable(_ destination: Destination, _ reply: Reply) {
        switch self.faults[destination.name] {
        // The host lookup has just reported this fault.
        case .hostNotFound, .comesBack, .dnsSilent, .noDNSSEC: return
        case .unreachable, .bypassed, .turnsUsAway, .refusesAll, nil: break
        }
        guard destination.hostOptions.isRouted, !destination.isAbandoned else { return }
        let fault = DeliveryFault.unreachable(host: destination.target.text, said: Self.text(reply))
        self.tell(fault, of: destination)
    }

    func noteBypassed(_ destination: Destination, _ reply: Reply) {
        guard destination.hostOptions.isRouted else { return }
        let fault = DeliveryFault.bypassed(host: destination.target.text, said: Self.text(reply))
        self.tell(fault, of: destination)
    }

    func noteRefusesAll(_ destination: Destination, _ reply: Reply) {
        let host = destination.target.text
        let said = Self.text(reply)
        // That fault names the remedy.
        guard self.faults[destination.name] != .turnsUsAway(host: host, said: said) else { return }
        self.tell(.refusesAll(host: host, said: said), of: destination)
    }

    /// Records whether a route's next host permits us to relay.
    func noteAnswer(
        _ ending: RecipientEnding, of destination: Destination, mask: (Reply) -> MaskedReply
    ) {
        // Ignore replies on connections whose route has been removed.
        guard destination.hostOptions.isRouted, !destination.isAbandoned else { return }
        switch ending {
        case .delivered, .relayed, .stored:
            self.relaying.insert(destination.name)
            switch self.faults[destination.name] {
            // The host may accept only its own domains, so other mail may still be waiting.
            case .turnsUsAway: self.leaseSource.note(nil, of: destination.name)
            case nil, .refusesAll: break
            case .unreachable, .bypassed, .hostNotFound, .comesBack, .dnsSilent, .noDNSSEC:
                self.forgetFault(of: destination)
            }
        case .elsewhere(let reply, by: .host):
            let masked = mask(reply)
            // A 5yz that does not fail the recipient is such a refusal, unless the sender's words
            // may have made it one.
            guard
                reply.isPermanent && masked.strict == masked.lenient
                    || [masked.lenient, masked.strict].allSatisfy(FailureTable.deniesRelay)
            else { return }
            let host = destination.target.text
            self.tell(.turnsUsAway(host: host, said: Self.text(reply)), of: destination)
        case .failed, .deferred, .elsewhere, .unfit, .nextTransaction, .ownTransaction,
            .newConnection:
            break
        }
    }

    func forgetFault(of destination: Destination) {
        guard self.faults.removeValue(forKey: destination.name) != nil else { return }
        self.leaseSource.note(nil, of: destination.name)
    }

    private func tell(_ fault: DeliveryFault, of destination: Destination) {
        let before = self.faults.updateValue(fault, forKey: destination.name)
        self.leaseSource.note(fault, of: destination.name)
        var metadata: Logger.Metadata = ["destination": "\(destination.name)"]
        if let route = destination.host.hop?.settings {
            let isPlain = route.isByDomain && !route.domains.isEmpty
            metadata["route"] = "\(isPlain ? route.domains.joined(separator: " ") : route.place)"
        }
        switch fault {
        case .hostNotFound(let host):
            metadata["host"] = "\(host)"
            self.log.warning("the next host of a route is not found", metadata: metadata)
        case .comesBack(let host, _):
            metadata["host"] = "\(host)"
            self.log.warning("mail would come back to this node", metadata: metadata)
        case .unreachable(let host, let said), .bypassed(let host, let said):
            guard before != fault else { return }
            metadata["host"] = "\(host)"
            metadata["reply"] = "\(said)"
            self.log.warning("the next host of a route cannot be used", metadata: metadata)
        case .turnsUsAway(let host, let said), .refusesAll(let host, let said):
            guard before != fault else { return }
            if case .refusesAll = before { return }
            metadata["host"] = "\(host)"
            metadata["reply"] = "\(said)"
            self.log.warning(
                "the next host of a route refuses mail from this node", metadata: metadata)
        case .dnsSilent, .noDNSSEC: return
        }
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
