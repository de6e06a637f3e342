// MessageFact.swift - the tags of a message's optional values.
//
// The raw values are stored in the log. FactTags.swift explains facts, and FactDeclarations.swift
// declares their limits. `MailTraits` carries a message's facts, so a condition can test any fact.

package enum MessageFact: UInt8, Sendable, CaseIterable {
    /// Text: the name of the client's `[[account]]`.
    case account = 1
    /// Text: the account's pool.
    case pool = 2
    /// Number: a `Priority`; absent if normal.
    case priority = 3
    /// Number, 1: the account has a rate, so only the leader may start its deliveries.
    case hasRate = 4
    /// Number: the messages that the envelope's user may queue in an hour.
    case userLimit = 5
    /// Number: the account is a customer's, and this is its `AccountRow.createdIndex`.
    case customerIndex = 40
    /// Numbers: the queue's limits on the accepting node. Accounts' quotas follow them.
    case queueMessagesMax = 41
    case queueBytesMax = 42
    /// Text: the customer about whose mail this is a report. `apply` adds it.
    case reportsOnAccount = 43

    /// Text: the value of the Message-ID field.
    case messageID = 10
    /// Text: the first address of the From field. Empty if it is the envelope's sender.
    case author = 80
    /// Text: the addresses in Reply-To other than the author's, one on each line. The fact is empty
    /// if there are none, and absent if the field was not recorded.
    case replyTo = 140
    /// Text: the decoded Subject field, if subjects are kept. It is content.
    case subject = 81
    /// Text: the envelope's sender as the client gave it, if it was rewritten.
    case givenSender = 82
    /// Text: the decoded name in the From field. It is kept and shown like the subject.
    case authorName = 83
    /// Text: the queue id of the message that this one sends again.
    case resendOf = 84
    /// Text: the sender that events state, since the person who sent the message is erased.
    case senderAfterErasure = 85
    /// Text: a JSON object from the application that injected the message.
    case meta = 20
    /// These three make an `IdempotencyKey`: 16 bytes and two numbers.
    case idempotencyKey = 21
    case requestHash = 22
    case keysMax = 23
    /// Text and seconds: the `account` and the `lifetime` of an `IdempotencyKey`.
    case keyOwner = 45
    case keyLifetime = 46
    /// Bytes: a bit for each recipient of the request, set if it is suppressed. Only with an owner.
    case keySkipped = 47
    /// Text: `MessageTags`.
    case tags = 48
    /// Number, 1: the application has chosen the envelope's sender for its bounces.
    case statedReturnPath = 49
    /// Number, 1: a report on mail of a client that may relay; see `RouteClient`.
    case reportsOnClient = 30
    /// Bytes: `RecipientRoles`. Only if the envelope `isScreened`.
    case recipientRoles = 31
    /// Text: see `Envelope.hiddenAliases`.
    case hiddenAliases = 121
    /// Number, 1: the message becomes a `KeptMessage` when it leaves the queue.
    case keepsContent = 36
    /// Number, 1: the sender has asked that the content is neither kept nor shown.
    case isNotKept = 37

    /// Text: the `MailList` that the message belongs to.
    case list = 55
    /// Text: `list` in the client's letter case, if it is SES's contact list and perhaps a topic.
    case sesList = 120
    /// Number: the `ClusterID` in the outward id that the sender received; see OutwardID.swift.
    case acceptingCluster = 122
    /// Number: a `Simulation`.
    case simulation = 56
    /// Bytes: see `Envelope.markSkipped`.
    case skipped = 58
    /// Number: a `StreamMark`.
    case stream = 61
    /// Number: a `BulkEvidence`.
    case bulkEvidence = 130
    /// Text: see `ListFields.listID`. Only a mailing or other bulk mail has this fact.
    case listID = 131
    /// Number, 1: the sender gets a bounce if the queue suppresses a recipient.
    case bouncesIfSuppressed = 132
    /// Number: see `AccountOptions.carry`.
    case accountOptions = 62
    /// Number, 1: this test has the quota and the turns of tests.
    case countsAsTest = 63
    /// Number: see `RouteClient.draw`. The fact is absent while no route has weights.
    case routeDraw = 190
    /// Number: see `Forwarding`.
    case forwarding = 230

    /// Numbers: ms since 1970, and ms. See `Timing`.
    case sendAt = 50
    case expiresIn = 51

    /// Numbers: these three make a `ForwardedReport`.
    case passedReport = 68
    case reportDigest = 69
    case reportsFailure = 70
}
