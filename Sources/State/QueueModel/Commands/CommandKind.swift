// CommandKind.swift - the commands of the log, each with its byte, its level and who may send it.
//
// To add a command, append a case here and give it traits. The compiler then requires its value
//                (Command.Action), its bytes (CommandCodec) and its effect (MailQueue).
//                Its feature level must be one that no release has yet; see FeatureLevel.

extension Command {
    /// Raw values are stored in the log.
    package enum Kind: UInt8, Sendable, CaseIterable {
        case openSession = 1
        case closeSession, expireSession, enqueue, outcome, giveBack, grant, suspend
        case clearSuspension, cancel, report, waiveReport, admin, expire, bodyLost, tick
        case settings, drain, replicaAdded, replicasLost, removeNode
        case admit, setDesired, raise, announceKeys, storePolicy
        case assignProvider = 27
        case setThrottle = 28
        case announceSources = 29
        case setRule = 30
        case cancelRule = 31
        case moveWebhook = 32
        case suppress = 36
        case change = 37
        case keepTime = 44
        case withdraw = 45
        case lateEvent = 47
        case reroute = 48
        case reach = 55
        case erase = 60
        case refusals = 70
        case decideSpam = 83
        case replies = 84
        case copies = 243
    }

    package struct Traits: Sendable {
        /// Accepted only from the leader.
        package var isLeaders = false
        /// Requires an open node session.
        package var needsSession = false
        /// Also accepted from closed sessions: it records a delivery, or a reply sent to a client.
        package var outlivesSession = false
        /// It may end leases of its own session.
        package var endsLeases = false
        /// It may close a session.
        package var closesSession = false
        /// It removes copies of bodies, or announces their removal.
        package var losesCopies = false
    }

    package var outlivesSession: Bool { self.action.kind.traits.outlivesSession }
}

extension Command.Kind {
    package var traits: Command.Traits {
        typealias Traits = Command.Traits
        return switch self {
        case .openSession: Traits(closesSession: true)
        case .closeSession: Traits(needsSession: true, closesSession: true)
        case .expireSession: Traits(isLeaders: true, closesSession: true)
        case .enqueue: Traits(needsSession: true)
        case .outcome: Traits(needsSession: true, outlivesSession: true, endsLeases: true)
        case .giveBack: Traits(needsSession: true, endsLeases: true)
        case .grant: Traits(isLeaders: true)
        case .suspend, .clearSuspension, .reach: Traits(needsSession: true)
        case .cancel, .replies: Traits(outlivesSession: true)
        case .report, .waiveReport: Traits(needsSession: true, endsLeases: true)
        case .admin, .setRule, .cancelRule: Traits()
        case .expire, .keepTime, .decideSpam: Traits(isLeaders: true)
        case .withdraw, .lateEvent: Traits()
        case .bodyLost: Traits()
        case .tick, .settings: Traits(isLeaders: true)
        case .drain, .erase: Traits()
        case .suppress, .change: Traits()
        case .moveWebhook, .refusals: Traits(needsSession: true)
        case .replicaAdded: Traits(needsSession: true)
        case .replicasLost, .copies: Traits(needsSession: true, losesCopies: true)
        case .removeNode: Traits(isLeaders: true, closesSession: true, losesCopies: true)
        case .admit: Traits(isLeaders: true)
        case .setDesired: Traits(losesCopies: true)
        case .raise: Traits()
        case .announceKeys, .storePolicy: Traits(needsSession: true)
        case .assignProvider, .setThrottle, .announceSources, .reroute: Traits(needsSession: true)
        }
    }

    /// The feature level that introduced the command.
    var level: UInt8 {
        switch self {
        case .openSession, .closeSession, .expireSession, .enqueue, .outcome, .giveBack, .grant,
            .suspend, .clearSuspension, .cancel, .report, .waiveReport, .admin, .expire, .bodyLost,
            .tick, .settings, .drain, .replicaAdded, .replicasLost, .removeNode, .admit,
            .setDesired:
            FeatureLevel.released
        case .moveWebhook: FeatureLevel.history
        case .refusals: FeatureLevel.messageRecord
        case .setRule, .cancelRule: FeatureLevel.standingRules
        case .keepTime, .withdraw: FeatureLevel.scheduling
        case .lateEvent: FeatureLevel.lateEvents
        case .decideSpam: FeatureLevel.streamPauses
        case .replies: FeatureLevel.repeats
        case .reroute: FeatureLevel.rerouting
        case .copies: FeatureLevel.overlappedCopies
        case .reach: FeatureLevel.outliers
        case .erase: FeatureLevel.erasure
        case .raise: FeatureLevel.raising
        case .suppress: FeatureLevel.suppression
        case .change: FeatureLevel.tables
        case .announceKeys: FeatureLevel.signing
        case .storePolicy: FeatureLevel.tlsPolicies
        case .assignProvider, .setThrottle, .announceSources: FeatureLevel.throttling
        }
    }
}

extension Command.Action {
    package var kind: Command.Kind {
        switch self {
        case .openSession: .openSession
        case .closeSession: .closeSession
        case .expireSession: .expireSession
        case .enqueue: .enqueue
        case .outcome: .outcome
        case .giveBack: .giveBack
        case .grant: .grant
        case .suspend: .suspend
        case .clearSuspension: .clearSuspension
        case .cancel: .cancel
        case .replies: .replies
        case .report: .report
        case .waiveReport: .waiveReport
        case .admin: .admin
        case .setRule: .setRule
        case .cancelRule: .cancelRule
        case .expire: .expire
        case .keepTime: .keepTime
        case .withdraw: .withdraw
        case .lateEvent: .lateEvent
        case .decideSpam: .decideSpam
        case .bodyLost: .bodyLost
        case .tick: .tick
        case .suppress: .suppress
        case .change: .change
        case .moveWebhook: .moveWebhook
        case .refusals: .refusals
        case .settings: .settings
        case .erase: .erase
        case .drain: .drain
        case .replicaAdded: .replicaAdded
        case .replicasLost: .replicasLost
        case .copies: .copies
        case .removeNode: .removeNode
        case .admit: .admit
        case .setDesired: .setDesired
        case .raise: .raise
        case .announceKeys: .announceKeys
        case .storePolicy: .storePolicy
        case .assignProvider: .assignProvider
        case .reroute: .reroute
        case .reach: .reach
        case .setThrottle: .setThrottle
        case .announceSources: .announceSources
        }
    }
}
