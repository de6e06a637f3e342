// IntakeRefusal.swift - the 421, 450, 451 and 452 replies with which the queue refuses mail.
//
// Decided   before the content in NodeObstacle. After it: IntakeShortages (no node session),
//           BodyReplicator (too few copies in time), NodeCancels (no commit in time) and
//           NodeCommit (refused by the queue).
// See       Delivery/Settlement for the 451 verdicts of outgoing mail.

import Primitives
package import SMTP

/// Why a message is refused, before or after its content; the client gets `reply`.
package enum IntakeRefusal: Error, Equatable, Sendable {
    /// This disk, too many disks of peers, or the memory for bodies is full: 452 4.3.1.
    case full
    /// The queue is at its limit, `relay.max_queued_messages` or `_bytes`: 452 4.3.1.
    case overQuota
    /// The message is certainly not queued: 451 4.3.2. The node has had no leader or node session
    /// for 10 s, is catching up, did not get R copies in time, or the queue refused the message.
    case unavailable
    /// Proposed, but no result within `cluster.commit_timeout`: 451 4.4.5.
    case timedOut
    /// Fewer than R nodes are up to take copies, for 10 s or more: 451 4.3.2.
    case noCopies
    /// The node lacks the cluster's settings or its seal key: 451 4.3.2.
    case withheld
    /// The node is stopping: 421 4.3.2.
    case stopping
    /// The signed-in user has reached the limit for an hour: 450 4.7.1.
    case userLimit
    /// The account has reached its queue quota: 452 4.3.1.
    case accountQuota
    /// The owner has no room for the message's new idempotency key.
    case tooManyKeys
    /// The account of the client's key was deleted: 550 5.7.1.
    case accountGone
    /// The client's `[[account]]` has no row yet, or conflicts with its row: 451 4.3.5.
    case accountNotStored
    /// Another session has just passed this report on. Admission answers 250 instead.
    case repeated

    package var reply: Reply {
        switch self {
        case .full: Reply(452, EnhancedCode(4, 3, 1), "Insufficient storage, try again later")
        case .overQuota: Reply(452, EnhancedCode(4, 3, 1), "The queue is full, try again later")
        case .unavailable, .noCopies, .withheld, .repeated:
            Reply(451, EnhancedCode(4, 3, 2), "Queue not available, try again later")
        case .timedOut: Reply(451, EnhancedCode(4, 4, 5), "Queue did not answer in time, try again")
        case .stopping: Reply(421, EnhancedCode(4, 3, 2), "Service shutting down, try again later")
        case .accountQuota, .tooManyKeys:
            Reply(452, EnhancedCode(4, 3, 1), "This account's quota is used up, try again later")
        case .accountGone: Reply(550, EnhancedCode(5, 7, 1), "This account was deleted")
        case .accountNotStored:
            Reply(451, EnhancedCode(4, 3, 5), "This account is not set up yet, try again later")
        case .userLimit:
            Reply(
                450, EnhancedCode(4, 7, 1),
                "Too many messages of this user, try again later "
                    + "(relay.max_messages_per_user_per_hour)")
        }
    }
    package var label: StaticString {
        switch self {
        case .full: "full"
        case .overQuota: "over_quota"
        case .unavailable: "no_leader"  // also for its other causes: the label is released
        case .noCopies: "no_copies"
        case .withheld: "withheld"
        case .timedOut: "timed_out"
        case .stopping: "stopping"
        case .userLimit: "user_limit"
        case .accountQuota, .tooManyKeys: "account_quota"
        case .accountGone: "account_gone"
        case .repeated: "repeated"
        case .accountNotStored: "account_clash"
        }
    }
}
