// ReplayedFeatures.swift - the features of the levels up to `FeatureLevel.oldestServed`.
//
// A running node has all of them. Only `apply` and the codecs compare with these constants, so that
// an old log gives exactly the state that its release computed. When reading today's rules, take
// each such comparison as true.
//
// Never     changed; see FrozenLevelTests.

extension FeatureLevel {
    // MARK: Level 3.

    /// The command `raise`, and the state's level in the meta blob.
    package static let raising: UInt8 = 3
    /// Operators' verbs act on chosen recipients, not on all of a delivery.
    package static let recipientVerbs: UInt8 = 3
    /// Failures of one message that occur close together share a report.
    package static let sharedReports: UInt8 = 3
    /// Expiring mail gets a last attempt. `expire` also issues delay notices. An operator's retry
    /// does not lengthen later waits.
    package static let lastAttempts: UInt8 = 3
    /// Envelopes say whether their client may relay, and nodes announce their signing keys.
    package static let signing: UInt8 = 3
    /// Envelopes record `TLS-Required: No`, and the state keeps MTA-STS policies.
    package static let tlsPolicies: UInt8 = 3
    /// `release` returns restored recipients that had failed or have lost their body.
    package static let restoring: UInt8 = 3
    /// The state keeps a suppression list.
    package static let suppression: UInt8 = 3
    /// `setRule` and `cancelRule`: operators' verbs for mail that is not accepted yet.
    package static let standingRules: UInt8 = 3
    /// An Enqueue can put its message on hold.
    package static let quarantine: UInt8 = 3
    /// Recipients count their events; the state has the webhooks' positions; nodes fetch events.
    package static let history: UInt8 = 3
    /// Providers, their throttle, source addresses, and turns between senders.
    package static let throttling: UInt8 = 3

    // MARK: Level 4.

    /// Standing rules ignore case in a way that does not depend on the runtime's Unicode version.
    package static let stableCase: UInt8 = 4
    /// A lease given back for a suspension or a pause has a `deferred` event. An unanswered final
    /// dot counts as a possible duplicate.
    package static let attemptEvents: UInt8 = 4
    /// A standing rule for `smtp:HOST:PORT` also matches that host's routes with `tls` or `user`.
    package static let hopNames: UInt8 = 4
    /// Mail expires while only nodes that do not deliver have an address for it.
    package static let poolExpiry: UInt8 = 4
    /// Nodes announce which pool takes a warming pool's excess, and that mail goes from there.
    package static let poolOverflow: UInt8 = 4
    /// The cluster keeps versions of the settings, and knows what was adopted from files.
    package static let managedSettings: UInt8 = 4
    /// A recipient that a route discards is dropped. Before, it counts as delivered.
    package static let discards: UInt8 = 4
    /// A message can have a time before which it is not sent, and one after which it is not.
    package static let scheduling: UInt8 = 4
    /// The state counts each user's messages, and an Enqueue can bring a limit for them.
    package static let userLimits: UInt8 = 4
    /// Events name a recipient's original address.
    package static let originalRecipients: UInt8 = 4
    /// The cluster keeps accounts, with their quotas and pauses.
    package static let accounts: UInt8 = 4
    /// The cluster keeps the webhooks of accounts, and their progress.
    package static let accountWebhooks: UInt8 = 4
    /// The cluster keeps the secret of tokens and unsubscribe links.
    package static let feedbackTokens: UInt8 = 4
    /// The queue counts events, and reports and pauses accounts by their results.
    package static let statistics: UInt8 = 4
    /// The cluster keeps its elections, lost nodes and pauses, for charts.
    package static let annotations: UInt8 = 4
    /// The cluster keeps SMTP users.
    package static let clusterUsers: UInt8 = 4
    /// The keyring, which seals secrets; nodes pass on seal keys.
    package static let sealing: UInt8 = 4
    /// The cluster keeps OAuth refresh tokens.
    package static let refreshTokens: UInt8 = 4
    /// Messages have tags and a stated return path; accounts have idempotency keys of their own.
    package static let messageOptions: UInt8 = 4
    /// The cluster keeps its authority, its members' keys and join tokens; a Hello may have a pass.
    package static let sharedAuthority: UInt8 = 4
    /// Replicated tables, the command `change`, and backups with rows. They replace `LegacyState`.
    package static let tables: UInt8 = 4
    /// The cluster keeps domains with their DKIM keys.
    package static let domains: UInt8 = 4
    /// A queue verb can be an account's own, which then cannot undo an operator's.
    package static let sendersVerbs: UInt8 = 4
    /// The cluster knows its nodes' zones, and which votes an operator has pinned.
    package static let zones: UInt8 = 4
    /// Accounts have suppression lists, messages name a list, and the event `suppressed` exists.
    package static let accountSuppression: UInt8 = 4
    /// The events `bounced`, `complained` and `unsubscribed`, and reports that come back by mail.
    package static let lateEvents: UInt8 = 4
    /// Checkpoint files have a format number that release 0.2.0 refuses.
    package static let laterCheckpoints: UInt8 = 4

    // MARK: Level 5.

    /// A delivery that probes a smart host keeps its short wait.
    package static let probeWaits: UInt8 = 5
    /// The replies of deferred recipients have a budget, and a row stores each of them once.
    package static let sharedReplies: UInt8 = 5
    /// The cluster knows how much memory each node has.
    package static let memoryBudget: UInt8 = 5
    /// Bodies and envelopes can stay after their messages have left the queue.
    package static let keptContent: UInt8 = 5
    /// Messages have their From and their subject, and refusals are events.
    package static let messageRecord: UInt8 = 5
    /// The roles `platform` and `support`; the cluster keeps platforms, and when keys were used.
    package static let roles: UInt8 = 5
    /// An account's webhook can have a format, streams, Basic authentication and skipped events.
    package static let webhookOptions: UInt8 = 5
    /// The events `domain_verified`, `domain_lost` and `account_paused`.
    package static let accountEvents: UInt8 = 5
    /// The command `erase`; suppression lists and the audit log have hashes of addresses.
    package static let erasure: UInt8 = 5
    /// A checkpoint's metadata has a checksum.
    package static let metaChecksum: UInt8 = 5
    /// Suppression knows streams, aliases, Unicode forms, expiry and senders that have moved, and
    /// tells an outage by a provider's deliveries.
    package static let wishes: UInt8 = 5
    /// A report to the postmaster is held instead of failing, within a limit of its own.
    package static let heldReports: UInt8 = 5
    /// Messages and keys have a stream, which decides about turns, quota and delay notices.
    package static let streams: UInt8 = 5
    /// Accounts have `AccountOptions`, and may belong to a platform.
    package static let accountOptions: UInt8 = 5
    /// A second node confirms a failure, and a node that fails alone is set aside.
    package static let outliers: UInt8 = 5
    /// The command `reroute` moves waiting mail to the destination of its current route.
    package static let rerouting: UInt8 = 5
    /// An Enqueue can name the sessions of its first leases, and leases spread over the nodes.
    package static let placement: UInt8 = 5

    // MARK: Level 6.

    /// Standing rules take the whole selector, and can move, limit and transcribe mail.
    package static let selectors: UInt8 = 6
    /// Members tell each other the settings by which data is deleted, and a table keeps them.
    package static let memberRetention: UInt8 = 6
    /// A kept message names the recipients that an operator has dropped or bounced.
    package static let endedByOperator: UInt8 = 6
    /// Messages record their Reply-To, which an erasure takes for an author. One `erase` can cover
    /// many addresses, and the mail of an erased sender causes no reports.
    package static let thoroughErasure: UInt8 = 6
    /// A complaint stops only mailings, its From address or its discussion list. Suppressed mail
    /// that is only guessed to be bulk is bounced.
    package static let narrowComplaints: UInt8 = 6
    /// The table of ACME certificates.
    package static let acme: UInt8 = 6
    /// The brake counts refusals for spam and the volume of each API key, and an API key can be
    /// limited to networks.
    package static let stolenKeys: UInt8 = 6
    /// A user that the cluster keeps can have a stream.
    package static let userStreams: UInt8 = 6
    /// The cluster keeps charges, and mail that only waits for one loses no attempt.
    package static let charges: UInt8 = 6
    /// Envelopes and events say whether their mail is incoming, and such mail has rules of its own.
    package static let incoming: UInt8 = 6
    /// The cluster keeps what mailbox servers have said about their recipients.
    package static let knownRecipients: UInt8 = 6
    /// Shared resources are divided among their owners by `FairShare`.
    package static let owners: UInt8 = 6
    /// A table records which problems `[notify]` has reported.
    package static let notifications: UInt8 = 6
    /// The cluster keeps the operators' lookup tables.
    package static let lookupTables: UInt8 = 6
    /// A warm-up advances by accepted mail, and its transactional mail overflows during a pause.
    package static let earnedWarmUp: UInt8 = 6
    /// Nodes keep transcripts, which an earlier release would not erase. Attempts state their
    /// cipher and certificate, and the events of a cancel have new words.
    package static let transcripts: UInt8 = 6
    /// The name of a queue group can state a pool and an expiry; see `QueueGroup`.
    package static let groupMarks: UInt8 = 6
    /// Standing rules can move and limit mail, and deliveries carry the ids of such rules.
    package static let steering: UInt8 = 6
    /// An Enqueue can commit while its copies are made. The command `copies` settles them.
    package static let overlappedCopies: UInt8 = 6

    // MARK: Level 7.

    /// A hold of queued mail records its `HoldCause`.
    package static let holdCauses: UInt8 = 7
    /// A sender's `expires_in` does not end an archive copy.
    package static let lastingCopies: UInt8 = 7
    /// The settings can declare rows. The operator's own accounts and webhooks are rows too.
    package static let declarations: UInt8 = 7
    /// A node that is only silent keeps its leases, and frees them when it returns.
    package static let keptLeases: UInt8 = 7
    /// A retry or a release of much mail ends each suspension only once.
    package static let keptSuspensions: UInt8 = 7
}
