// BlockDetector.swift - whether refusals of single messages show that a site refuses our address.
//
// Takes     one node's refusals and successes, for one source address at one site.
// Gives     whether a refusal is confirmed, so that the tuner may react to it.
// Why       a sender can provoke a refusal: by its words, its domain, or a host that it runs. It
//           cannot make the site refuse another sender's mail.
// See       Docs/Guides/Throttling.md#throttling.

package import Primitives

package struct BlockDetector: Sendable {
    package enum Limit {
        /// Refusals that are remembered; the oldest gives way.
        package static let refusals = 8
        /// How long a block is remembered. It outlasts the longest built-in pause.
        package static let blockAge = Duration.seconds(5 * 3600)
        /// How long a request for less is remembered. It outlasts the tuner's longest rest.
        package static let limitAge = Duration.seconds(20 * 60)
        /// How long a sender cannot confirm its own blocks after another's mail was accepted.
        package static let refutationAge = Duration.seconds(10 * 60)
    }

    /// How little two messages have to do with each other.
    package enum Distance: Comparable, Sendable {
        case sameSender
        /// One client can state any sender address, so this counts less than another client.
        case otherAddress
        case otherClient
    }

    package struct Mail: Equatable, Sendable {
        package var message: QueueID
        /// Stands for the account, else the user, else the client's address.
        package var client: UInt32
        package var sender: String
        package var recipient: String

        package init(_ message: QueueID, client: UInt32, sender: String, recipient: String) {
            self.message = message
            self.client = client
            self.sender = sender.lowercased()
            self.recipient = recipient.lowercased()
        }

        package func distance(toClient client: UInt32, sender: String) -> Distance {
            if client != self.client { return .otherClient }
            return sender.lowercased() == self.sender ? .sameSender : .otherAddress
        }

        fileprivate func distance(to other: Mail) -> Distance {
            self.distance(toClient: other.client, sender: other.sender)
        }
    }

    /// What the node knows when it hears a refusal.
    package struct Circumstances: Sendable {
        /// The refusal calls for a pause, and not only for less.
        package var isBlock = true
        /// The message's last attempt had such a refusal too.
        package var isRepeated = false
        /// It is the probe after a pause for the same cause.
        package var isProbe = false
        /// Since the pause ended, mail on all other nodes has had time to be the probe.
        package var othersHadTurn = true
        /// It answers MAIL and repeats nothing of the sender's, so no recipient is concerned.
        package var isOfSource = false
        /// The distance to the least related mail that waits and was not refused yet. Nil: there is
        /// no such mail.
        package var waiting: Distance?

        package init() {}
    }

    private var refusals: [(mail: Mail, isBlock: Bool, at: Instant)] = []
    private var refuted: (client: UInt32, by: Distance, until: Instant)?

    package init() {}

    /// When the newest refusal was heard.
    package private(set) var heardAt = Instant.zero

    /// - Returns: whether the refusal is confirmed.
    package mutating func refused(_ mail: Mail, _ known: Circumstances, at now: Instant) -> Bool {
        self.refusals.removeAll { now - $0.at > ($0.isBlock ? Limit.blockAge : Limit.limitAge) }
        let isConfirmed = self.confirms(mail, known, at: now)
        self.refusals.removeAll { $0.mail == mail }
        self.refusals.append((mail, known.isBlock, now))
        self.refusals = self.refusals.suffix(Limit.refusals)
        self.heardAt = now
        return isConfirmed
    }

    private func confirms(_ mail: Mail, _ known: Circumstances, at now: Instant) -> Bool {
        if known.isOfSource, !known.isBlock { return true }
        // A message that stays in the queue must not stop the site again with each retry.
        if known.isRepeated { return known.isProbe && known.waiting == nil && known.othersHadTurn }
        var needed = known.waiting ?? .sameSender
        if known.isBlock, let refuted, refuted.client == mail.client, now < refuted.until {
            needed = max(needed, refuted.by)
        }
        if known.isProbe || known.isOfSource, needed == .sameSender { return true }
        return self.refusals.contains {
            $0.isBlock == known.isBlock && $0.mail.message != mail.message
                && $0.mail.recipient != mail.recipient && mail.distance(to: $0.mail) >= needed
        }
    }

    /// A success disproves the blocks before it. It does not disprove a limit.
    package mutating func accepted(_ mail: Mail, begunAt: Instant, at now: Instant) {
        let disproved = self.refusals.last { $0.isBlock && $0.at <= begunAt }
        guard let refused = disproved?.mail else { return }
        self.refusals.removeAll { $0.isBlock && $0.at <= begunAt }
        let distance = refused.distance(to: mail)
        if distance > .sameSender {
            self.refuted = (refused.client, distance, now + Limit.refutationAge)
        }
    }
}
