// DeliveryLoop+Routes.swift - routes that refuse or discard, and the way to a fallback.
//
// Takes     parcels whose route has no host; destinations none of whose hosts can be reached.
// Gives     outcomes; the waiting mail to the fallback's destination, within the same attempt.
// Never     a fallback for mail that a host has refused with 5yz in this attempt, or may have.
// See       Detours; Docs/Internals/Delivery.md#routes.

import Logging
import MailPolicy
import NIOCore
import NodeAPI
import Primitives
import SMTP
import Settings

extension DeliveryLoop {
    /// Settles a parcel whose route refuses or discards it.
    func end(_ parcel: Parcel, by route: Settings.Route) {
        let lease = Lease(parcel)
        lease.pieces = 1
        let piece = Piece(.mail(lease), parcel.positions)
        guard let refusal = route.refusal else {
            let reason = route.reply.map { ": \($0.text)" } ?? ""
            var verdict = Verdict(
                .delivered, Reply(250, EnhancedCode(2, 0, 0), "discarded by a route\(reason)"))
            verdict.facts[number: .discarded] = 1
            return self.conclude(piece, verdict)
        }
        if refusal.isPermanent { return self.fail([piece], refusal) }
        self.conclude(piece, Verdict(.deferred, refusal))
    }

    /// Passes on the mail of a destination that has no usable host.
    ///
    /// - Returns: false if it has no fallback, or may not use it. The mail is then still there.
    func fallBack(from destination: Destination, _ reply: Reply) -> Bool {
        // `check route` tries each fallback by itself.
        guard self.trial == nil, !destination.isAbandoned, !destination.wasRefused,
            let fallback = self.routing.fallback(of: destination.host)
        else { return false }
        if !destination.proxyTrials.excusesHosts {
            self.noteDead(destination)
            self.noteBypassed(destination, reply)
            self.service?.beginDetour(around: destination.name)
        }
        self.log.notice(
            "destination passed over for its fallback",
            metadata: [
                "destination": "\(destination.name)", "fallback": "\(fallback.name)",
                "reply": "\(Self.text(reply))",
            ])
        var passed: [Piece] = []
        for piece in destination.takeAll() {
            let stays =
                switch piece.work {
                case .mail: piece.wasAnswered
                // A fallback need not know the mailboxes.
                case .probe: true
                }
            if stays { self.putOff(piece) } else { passed.append(piece) }
        }
        self.pass(passed, from: destination) { host in
            // A host of earlier settings stays as it is, and `enqueue` gives its mail back.
            guard host.generation == self.routing.generation,
                let next = self.routing.fallback(of: host)
            else { return }
            host = self.service?.detour(from: next) ?? next
        }
        return true
    }
}

extension ClientConnection {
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
        self.destination.wasRefused = true
        self.owner.service?.endDetour(around: self.destination.name)
        return false
    }
}
