// Confirmation.swift - decides whether a refusal may pause or slow all mail of a source address.
//
// A sender can provoke a refusal by its words, by its domain, or with a host that it runs. It
// cannot make the provider refuse another sender's mail. For example, a provider answers two
// messages of one account with "your address is blocked" while another account has mail waiting.
// The address is paused only if the provider refuses the other account's mail too.
//
// Incoming mail neither confirms nor refutes such a refusal. Its own refusals become a charge on
// incoming mail; see `NodeJudge.noteUnconfirmedBlock`. Only a mild request, which pauses nothing,
// is followed for all mail.
//
// See       the rules `addressBlocked` and `addressLimited`;
//           Docs/Reference/SMTPOut.md#confirmation.

package import MailQueue
package import Primitives

/// What a node knows when it hears a refusal that concerns its source address.
package struct PauseCircumstances: Sendable {
    /// The message is the probe after a pause for the same cause.
    package var isProbe = false
    /// Since the pause ended, mail on all other nodes has had time to be the probe.
    package var othersHadTurn = true
    /// The reply answers MAIL and repeats nothing of the sender's, so no recipient is concerned.
    package var isOfSource = false
    /// The distance to the least related mail that waits and was not refused yet, if there is any.
    package var waiting: Distance?
    /// The provider has lately accepted another client's mail from the address.
    package var hasOtherClient = false
    /// The reply only asks for fewer connections, or for fewer messages on each connection.
    package var isMild = false

    package init() {}
}

/// The last two clients whose mail a provider has accepted from one address. It allocates nothing.
package struct RecentClients: Sendable {
    private var last: (client: UInt32, at: Instant)?
    private var other: (client: UInt32, at: Instant)?

    package init() {}

    package mutating func accepted(_ client: UInt32, at now: Instant) {
        guard client != Sender.incomingNumber else { return }
        if self.last?.client != client { self.other = self.last }
        self.last = (client, now)
    }

    package func hasOther(than client: UInt32, at now: Instant) -> Bool {
        guard let other = self.last?.client == client ? self.other : self.last else { return false }
        return now - other.at < Threshold.Limit.recentSuccess
    }
}

extension Judge {
    /// A judge for `confirmsPause`. One client's mail may leave from all addresses of a large pool.
    package static let ofPauses = Judge(
        rules: [.addressBlocked, .addressLimited], perClient: Threshold.Limit.suspicions)

    /// Records a failure of the kind `blocked` or `limited`, and returns whether to react to it.
    package mutating func confirmsPause(
        _ failure: FailedAttempt, _ known: PauseCircumstances, at now: Instant
    ) -> Bool {
        guard known.isMild || !failure.mail.isIncoming else { return false }
        var failure = failure
        failure.untried = known.hasOtherClient ? .otherClient : known.waiting ?? .sameSender
        failure.standsAlone = known.isProbe || known.isOfSource
        let isConfirmed = !self.failed(failure, at: now).isEmpty
        if known.isOfSource, failure.kind == .limited { return true }
        // A message that stays in the queue must not stop the provider again with each retry.
        guard failure.isRepeated else { return isConfirmed }
        return known.isProbe && known.waiting == nil && known.othersHadTurn
    }
}
