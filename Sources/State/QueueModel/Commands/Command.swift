// Command.swift - what is proposed, committed and applied: every change of the queue.
//
// Takes     values only: durations, and senders' wall times. Queue time is the entry's stamp.
// Never     a setting or a clock that is not in here or in the replicated state.
// See       CommandCodec (bytes), CommandResult (answers).
// To add    a command of the log, see CommandKind; a `posthouse cluster` command, ClusterVerb.

package import Primitives
package import SMTP
package import Spool
package import Tables

/// One entry of the log, as the queue understands it.
package struct Command: Hashable, Sendable {
    /// The feature level that governs encoding and applying. The proposer sets it: see
    /// `written(at:)`.
    package private(set) var level: UInt8
    /// The proposing node session; nil for the leader's own commands.
    package var origin: Origin?
    package var action: Action

    package init(_ action: Action, level: UInt8 = FeatureLevel.newest) {
        self.level = level
        self.origin = nil
        self.action = action
    }

    package init(_ origin: Origin, _ action: Action, level: UInt8 = FeatureLevel.newest) {
        self.level = level
        self.origin = origin
        self.action = action
    }

    /// The command without the facts that `level` cannot encode. The proposer applies an entry
    /// from memory and all other nodes from its bytes, so the two must match.
    package func written(at level: UInt8) -> Command {
        var command = self
        command.level = level
        if case .enqueue(let message) = self.action, let older = message.reduced(to: level) {
            command.action = .enqueue(older)
        }
        if case .report(let report, let message) = self.action,
            let older = message.reduced(to: level)
        {
            command.action = .report(of: report, message: older)
        }
        if case .refusals(var all) = self.action {
            for index in all.indices {
                guard let older = all[index].envelope.facts.reduced(to: level) else { continue }
                all[index].envelope.facts = older
            }
            command.action = .refusals(all)
        }
        if case .lateEvent(var event) = self.action,
            let older = event.copy.message.furtherFacts.reduced(to: level)
        {
            event.copy.message.furtherFacts = older
            command.action = .lateEvent(event)
        }
        if case .raise = self.action { command.level = max(level, FeatureLevel.raising) }
        return command
    }

    /// What the command does. Each comment names the proposer; "session" means node session.
    /// Boxed, since a command is copied many times on its way.
    package indirect enum Action: Hashable, Sendable {
        /// A node at its start, without origin. The session's id is the entry's index.
        case openSession(OpenSession)
        /// The session itself, when nothing of it is in flight: its leases are free at once.
        case closeSession
        /// The leader, 1.05 T after the last renewal: the leases wait for the hold-down, and at
        /// least for `keeping`. For a closed session, the command ends that extra time.
        case expireSession(SessionID, keeping: Duration = .zero)
        /// A session, with the body stored under the command's queue id.
        case enqueue(Enqueue)
        /// A session: a transaction's result. `delivered`, `relayed` and `stored` always count.
        case outcome(Outcome)
        /// A session gives leases back. Without any, the command only uses up its queue id.
        /// `facts` describe a connection that has failed for the deliveries, for their events.
        case giveBack(
            deliveries: [DeliveryID], reports: [ReportID], facts: Facts<AttemptFact> = Facts())
        /// The leader grants leases.
        case grant(Grant)
        /// A session: no host of the destination is reachable. Leases are unaffected; the session
        /// returns its unstarted ones in a following `giveBack`.
        case suspend(destination: String, reply: Reply)
        /// A session: a connection to the destination worked.
        case clearSuspension(destination: String)
        /// A session: the SMTP client was refused. Also accepted from closed sessions.
        case cancel(QueueID)
        /// A session, even a closed one: which of its clients have had their 250.
        case replies(ReplyReport)
        /// The session that leases the report: enqueues its message and removes the pending report.
        case report(of: ReportID, message: Enqueue)
        /// The session that leases the report: nobody may receive it.
        case waiveReport(ReportID)
        /// An operator, through any session.
        case admin(QueueAction)
        /// An operator: a verb for the mail that is enqueued from now on.
        case setRule(StandingRule)
        /// An operator: ends the standing rule with this id.
        case cancelRule(UInt64)
        /// The leader: these deliveries are due for expiry or for a delay notice.
        case expire([DeliveryID])
        /// The leader: by this wall time, these deliveries have reached their senders' times or
        /// limits.
        case keepTime(WallTime, [DeliveryID])
        /// A sender or an operator, through any session: cancels a message before its time.
        case withdraw(QueueID, by: String)
        /// Any node: mail that had left has bounced, or its reader has objected to it.
        case lateEvent(LateEvent)
        /// The leader: these refusals for spam are confirmed or excused.
        case decideSpam([SpamDecision])
        /// A session: it has refused this mail of known clients.
        case refusals([RefusedMail])
        /// Takes an address out of the queue and the history.
        case erase(ErasureStep)
        /// The session that had the last copy, or else the leader: no copy of the body is left.
        /// Deliveries in flight end after their attempt.
        case bodyLost(QueueID)
        /// The leader: advances queue time while the log is idle.
        case tick
        /// An operator, or the leader with its settings.
        case suppress(SuppressionChange)
        /// The session that sends a webhook: its endpoint has confirmed events.
        case moveWebhook(WebhookPosition)
        /// The leader, on election and reload.
        case settings(ClusterSettings)
        /// An operator: the node gets no new leases until `draining` is false.
        case drain(node: NodeName, draining: Bool)
        /// A session has copied the body of the message (the first value) to its own disk, under
        /// this command's queue id. The copy joins the message's placement.
        case replicaAdded(QueueID, Holder)
        /// A session: bodies on its disk are missing or unreadable. Lists the queue ids under which
        /// they were stored there; at most `replicasLostMax`.
        case replicasLost(Holder, [QueueID])
        /// A session reports on the copies of an unconfirmed message.
        case copies(of: QueueID, CopyNotice)
        /// The leader, for an operator: the node is a member no longer, and its copies are gone.
        case removeNode(RemoveNode)
        /// The leader: a node has connected with this name and disk.
        case admit(MemberRegistration)
        /// An operator: sets the node's desired state. Creates a row for an unknown name.
        case setDesired(node: NodeName, DesiredState)
        /// The leader, or an operator: all members read entries of this feature level.
        case raise(to: UInt8)
        /// A session: the signing keys that its node has now; see `KeyList`.
        case announceKeys([UInt8])
        /// A session: an MTA-STS policy that its node has fetched.
        case storePolicy(StoredSTSPolicy)
        /// A session: the provider that a destination's hosts belong to.
        case assignProvider(ProviderAssignment)
        /// The leader's session: the routes give these recipients another destination now.
        case reroute([Reroute])
        /// A session: replaces the record of that key and version.
        case setThrottle(ThrottleRecord)
        /// A session: the pool addresses that its node has now.
        case announceSources(SourceList)
        /// A session: its node has failed or succeeded on the way to a destination.
        case reach(ReachReport)
        /// Anybody: changes rows of tables. From its level on, `setRule`, `cancelRule`, `suppress`,
        /// `moveWebhook` and `storePolicy` are refused.
        case change(TableBatch)
    }

    package static let replicasLostMax = 1000

    /// This command's queue id. Only this command can make a body stored under that id live.
    package var queueID: QueueID? {
        self.origin.map { QueueID(session: $0.session, sequence: $0.sequence) }
    }

    /// The term of the leader that computed the command. An entry of any other term must be dropped
    /// before `apply`. Nil: valid in every term.
    package var leaderTerm: UInt64? {
        if case .grant(let grant) = self.action { grant.term } else { nil }
    }
}

/// Identifies a command, so that it takes effect once however often it is sent (invariant 4).
package struct Origin: Hashable, Sendable {
    package var session: SessionID
    /// Starts at 1. Each number identifies one command, or is acknowledged unused.
    package var sequence: UInt64
    /// Sequence numbers whose results the node has seen, or that it will never use. The queue
    /// forgets them. Ranges are inclusive. May be empty; at most `rangesMax`.
    package var acknowledged: [ClosedRange<UInt64>]

    package static let rangesMax = 1024

    package init(
        session: SessionID, sequence: UInt64, acknowledged: [ClosedRange<UInt64>] = []
    ) {
        self.session = session
        self.sequence = sequence
        self.acknowledged = acknowledged
    }
}

/// Has no effect if a message would lose its last copy, unless forced.
package struct RemoveNode: Hashable, Sendable {
    package var node: NodeName
    package var incarnation: Incarnation
    package var force: Bool

    package init(node: NodeName, incarnation: Incarnation, force: Bool) {
        self.node = node
        self.incarnation = incarnation
        self.force = force
    }
}

package struct OpenSession: Hashable, Sendable {
    /// What a process knows about its own expired session, whose outcomes are all in the log.
    package struct Resumption: Hashable, Sendable {
        package var session: SessionID
        /// A host may have accepted these deliveries, and has not said so.
        package var awaited: [DeliveryID]

        package init(session: SessionID, awaited: [DeliveryID]) {
            self.session = session
            self.awaited = awaited
        }
    }

    package var node: NodeName
    package var incarnation: Incarnation
    /// Greater than that of every earlier session of this incarnation, else the command is void.
    package var boot: BootNumber
    /// Distinguishes a retransmission from a new command.
    package var nonce: UInt64
    /// The most leases (deliveries and reports together) that the session holds at once.
    package var credit: UInt32
    /// The node has resent all its outcome notes, so its old leases are freed at once.
    package var replayed: Bool
    /// False: the node accepts and stores, and gets no leases.
    package var delivers: Bool
    /// This is nil for a new process, and below `FeatureLevel.keptLeases`.
    package var resumption: Resumption?

    package init(
        node: NodeName, incarnation: Incarnation, boot: BootNumber, nonce: UInt64, credit: UInt32,
        replayed: Bool, delivers: Bool
    ) {
        self.node = node
        self.incarnation = incarnation
        self.boot = boot
        self.nonce = nonce
        self.credit = credit
        self.replayed = replayed
        self.delivers = delivers
    }
}

/// A message and its destinations. The message takes the command's queue id.
package struct Enqueue: Hashable, Sendable {
    /// At most `recipientsMax` recipients.
    package var envelope: Envelope
    /// Per recipient, the key that groups deliveries: a lower-case domain or a route's next hop.
    package var destinations: [String]
    package var receipt: BodyReceipt
    /// Wall time on the accepting node; for display.
    package var acceptedAt: WallTime
    /// Where it came from, for listings, e.g. `[192.0.2.7]`.
    package var receivedFrom: String
    /// Why all its deliveries begin on hold. Needs `FeatureLevel.quarantine`.
    package var holdReason: String?
    /// Nil: the accepting session gets the first leases. Needs `FeatureLevel.placement`.
    package var plan: LeasePlan?
    /// The holders have only been asked for their copies. Needs `FeatureLevel.overlappedCopies`.
    package var isUnconfirmed = false
    /// Needs `FeatureLevel.repeats`.
    package var fingerprint: Fingerprint?

    /// A message has at most two reports per recipient, and report numbers have 16 bits.
    package static let recipientsMax = 30_000

    package init(
        envelope: Envelope, destinations: [String], receipt: BodyReceipt, acceptedAt: WallTime,
        receivedFrom: String
    ) {
        self.envelope = envelope
        self.destinations = destinations
        self.receipt = receipt
        self.acceptedAt = acceptedAt
        self.receivedFrom = receivedFrom
    }

    /// The message without the fields that `level` cannot encode; nil if it has none of them.
    func reduced(to level: UInt8) -> Enqueue? {
        let envelope = self.envelope.reduced(to: level)
        let losesFingerprint = level < FeatureLevel.repeats && self.fingerprint != nil
        guard envelope != nil || losesFingerprint else { return nil }
        var message = self
        if let envelope { message.envelope = envelope }
        if losesFingerprint { message.fingerprint = nil }
        return message
    }
}

/// How one transaction ended.
package struct Outcome: Hashable, Sendable {
    package struct Line: Hashable, Sendable {
        /// The recipient's index in the envelope.
        package var recipient: UInt16
        package var verdict: Verdict
        package init(recipient: UInt16, verdict: Verdict) {
            self.recipient = recipient
            self.verdict = verdict
        }
    }
    package var delivery: DeliveryID
    /// The attempt number of the lease.
    package var attempt: UInt32
    package var lines: [Line]
    /// Ends the lease. Pending recipients that none of its outcomes named count as untried.
    package var endsLease: Bool
    /// The body failed locally. This raises the delivery's suspect count, not its attempt count.
    package var damaged: Bool
    package var facts = Facts<AttemptFact>()

    package init(
        delivery: DeliveryID, attempt: UInt32, lines: [Line], endsLease: Bool, damaged: Bool = false
    ) {
        self.delivery = delivery
        self.attempt = attempt
        self.lines = lines
        self.endsLease = endsLease
        self.damaged = damaged
    }

    package var hasFailure: Bool { self.lines.contains { $0.verdict.kind == .failed } }
}

package struct Grant: Hashable, Sendable {
    package var session: SessionID
    /// At most `itemsMax`.
    package var deliveries: [DeliveryID]
    package var reports: [ReportID]
    /// The term of the leader that computed the grant.
    package var term: UInt64
    /// Those of `deliveries` whose account's rate allows only some recipients now. From
    /// `FeatureLevel.streams`.
    package var parts: [Part] = []

    package struct Part: Hashable, Sendable {
        package var delivery: DeliveryID
        package var recipients: UInt16

        package init(delivery: DeliveryID, recipients: UInt16) {
            self.delivery = delivery
            self.recipients = recipients
        }
    }

    package static let itemsMax = 1000

    package init(
        session: SessionID, deliveries: [DeliveryID], reports: [ReportID], term: UInt64
    ) {
        self.session = session
        self.deliveries = deliveries
        self.reports = reports
        self.term = term
    }
}

/// An operator action on selected recipients. For those in flight, it applies after the attempt.
package struct QueueAction: Hashable, Sendable {
    package enum Verb: UInt8, Hashable, Sendable, CaseIterable {
        /// Due now; a suspension of its destination ends.
        case retry = 1
        case hold = 2
        /// Queues held recipients again.
        case release = 3
        /// Fails with a report to the sender.
        case bounce = 4
        /// Discards without a report.
        case drop = 5
        /// These two apply the standing rule `rule`. They require `FeatureLevel.steering`.
        case move = 6
        case limit = 7

        package var steers: Bool { self == .move || self == .limit }
    }
    package var verb: Verb
    /// At most `itemsMax`.
    package var deliveries: [DeliveryID]
    /// In the report of a bounce; may be empty.
    package var reason: String
    /// The requesting account or token, for the log; empty if unknown. Like `parts`, it requires
    /// `FeatureLevel.recipientVerbs`.
    package var by: String
    /// Restricts deliveries to some recipients; ascending by `index`. Others are affected in full.
    package var parts: [Part]
    /// The mail's own account asks; see Confinement.swift. Requires `FeatureLevel.sendersVerbs`.
    package var isBySender = false
    /// An earlier command of the same action has ended the suspensions of these destinations, so
    /// this one leaves new suspensions in force. Requires `FeatureLevel.keptSuspensions`.
    package var keepsSuspensions = false
    /// The id of a move or a limit. It is zero for the other verbs.
    package var rule: UInt64

    /// Some recipients of one delivery.
    package struct Part: Hashable, Sendable {
        /// Index into `deliveries`.
        package var index: UInt16
        /// Envelope indexes, ascending.
        package var recipients: [UInt16]

        package init(index: UInt16, recipients: [UInt16]) {
            self.index = index
            self.recipients = recipients
        }
    }

    package static let itemsMax = 1000
    /// Recipients in all `parts` together.
    package static let partRecipientsMax = Enqueue.recipientsMax

    package init(
        verb: Verb, deliveries: [DeliveryID], reason: String, by: String = "", parts: [Part] = [],
        rule: UInt64 = 0
    ) {
        self.verb = verb
        self.rule = rule
        self.deliveries = deliveries
        self.reason = reason
        self.by = by
        self.parts = parts
    }
}
