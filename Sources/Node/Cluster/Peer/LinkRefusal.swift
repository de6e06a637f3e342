// LinkRefusal.swift - why a peer's connection is refused or ended: one label, one sentence.
//
// Gives     the reason for the goodbye frame, the log and the metrics.
// Limits    one warning per peer and cause a minute, `rememberedMax` of them.

import PeerProtocol
import Primitives

package struct LinkRefusal: Error, Equatable, Sendable {
    /// Bounded, for metrics: `posthouse_peer_refusals_total{cause}`.
    package enum Cause: String, CaseIterable, Sendable {
        case version
        case featureLevel = "feature_level"
        case otherCluster = "other_cluster"
        /// The peer's cluster has replaced ours.
        case successor
        case ourName = "our_name"
        case rolledBack = "rolled_back"
        /// Another incarnation bears the name of a peer that is connected.
        case sameName = "same_name"
        /// The certificate is for another name than the Hello's, or than the one dialed.
        case certificateName = "certificate_name"
        case certificateExpired = "certificate_expired"
        case certificateUntrusted = "certificate_untrusted"
        case certificateMissing = "certificate_missing"
        /// TLS failed otherwise; also when the other side did not like our certificate.
        case tls
        /// The Hello is missing or malformed.
        case hello
        /// A malformed frame.
        case frame
        /// A valid frame with an invalid message.
        case payload
        /// The Hello did not arrive in time.
        case timeout
        /// Read timeout.
        case silent
        /// Write timeout.
        case stalled
        /// More waits to be sent than the queue may hold.
        case queueFull = "queue_full"
        case tooMany = "too_many"
        /// The peer's disk was permanently removed from the cluster.
        case removed
        /// The cluster records its members' keys, and the peer has none of them.
        case unknownKey = "unknown_key"
        /// The other side has refused us.
        case told
        /// The other side says that this node was removed.
        case toldRemoved = "told_removed"
        /// The other side says that this node's disk was rolled back or copied.
        case toldRolledBack = "told_rolled_back"
    }

    /// The text for `.removed`.
    package static let removedSentence = "this node was removed from the cluster"

    package var cause: Cause
    package var sentence: String

    package init(_ cause: Cause, _ sentence: String) {
        self.cause = cause
        self.sentence = sentence
    }

    init(_ refusal: Hello.Refusal) {
        let cause: Cause =
            switch refusal {
            case .version: .version
            case .featureLevel, .oldRelease: .featureLevel
            case .otherCluster: .otherCluster
            case .successor: .successor
            case .ourName: .ourName
            case .rolledBack: .rolledBack
            }
        self.init(cause, refusal.sentence)
    }
}

/// Why a peer is not linked.
package enum PeerFailure: Equatable, Sendable {
    /// Dialing failed.
    case notConnected(String)
    /// By this node or by the peer.
    case refused(LinkRefusal)

    package var sentence: String {
        switch self {
        case .notConnected(let detail): detail
        case .refused(let refusal): refusal.sentence
        }
    }
}

/// Rate-limits warnings to one per peer and cause per minute.
struct WarningLimiter {
    static let interval = Duration.seconds(60)
    static let rememberedMax = 1024

    private var said: [String: Instant] = [:]

    /// Whether a warning about `who` for `cause` may be logged now.
    mutating func admits(_ who: String, _ cause: String, now: Instant) -> Bool {
        let key = "\(cause) \(who)"
        if let last = self.said[key], now - last < Self.interval { return false }
        if self.said.count >= Self.rememberedMax {
            self.said = self.said.filter { now - $0.value < Self.interval }
            guard self.said.count < Self.rememberedMax else { return false }
        }
        self.said[key] = now
        return true
    }
}
