// FactTags.swift - the optional values of a message, a verdict and an attempt.
//
// Many features attach a value to only some messages. A fixed field for each feature would enlarge
// every message, so such a value is stored as a "fact": a numeric tag with a text, a number or
// bytes. For example, a message has the fact `priority` only if its priority is not normal.
//
// The raw values of these enums are the tags, and are stored in the log. The node that accepts a
// message or receives a reply writes most facts, and `apply` adds or removes a few.
// FactDeclarations.swift declares the limits of a message's facts.

package import Primitives

extension Facts<MessageFact> {
    /// Whose mail the message is.
    package var account: AccountID {
        get {
            AccountID(name: self[text: .account] ?? "", createdIndex: self[number: .customerIndex])
        }
        set {
            self[text: .account] = newValue == .noAccount ? nil : newValue.name
            self[number: .customerIndex] = newValue.createdIndex
        }
    }

    package var acceptingCluster: ClusterID? {
        get { self[number: .acceptingCluster].map { ClusterID(raw: $0) } }
        set { self[number: .acceptingCluster] = newValue?.raw }
    }
}

extension Facts<AttemptFact> {
    /// The address that the host has seen, if that is known. A node's public IPv4 address also
    /// names the limits of its IPv6 connections, but those do not come from that address.
    package var sourceAddress: String? {
        guard let address = self[text: .publicAddress] else { return self[text: .source] }
        let isV6 = { (text: String?) in text?.utf8.contains(UInt8(ascii: ":")) == true }
        return isV6(address) == isV6(self[text: .localAddress]) ? address : nil
    }
}

package enum VerdictFact: UInt8, Sendable {
    /// Number: a `ReplyClass`.
    case replyClass = 1
    /// Number: a `ReplyScope`.
    case scope = 2
    /// Text: the source address that the next attempt should use again.
    case source = 3
    /// Number: seconds until the next attempt, instead of the retry schedule's wait.
    case wait = 4
    /// Number, 1: the delivery probes a smart host, so `wait` holds after any number of attempts.
    case probe = 5
    /// Number: a `NextNode`.
    case nextNode = 6
    /// Number, 1: the final dot was sent and got no answer, so the host may have the message.
    case unanswered = 10
    /// Number, 1: a route has discarded the message.
    case discarded = 11
    /// Empty: `AttemptFact.atMX`, for a deferral whose words an account would not see without it.
    case byMX = 20
    /// Text: the provider and the source of the throttle record that the mail waits for, on two
    /// lines.
    case waitsFor = 160
    /// Number: the queue time at which the mail is due again. The deferral costs no attempt.
    case waitsUntil = 161
    /// Text: the source that a provider has refused for SPF, its host name or a block.
    case refusedFrom = 165
    /// Number: the cause of that refusal, as the raw value of a `SourceFault`.
    case refusedFor = 166
    /// Text: the source that the next attempt avoids. The mail is bound to no address or node.
    case leaves = 167
    /// Number: how often the mail was sent on to another source since its last counted attempt.
    case returns = 168
    /// Text: the source from which the mail was deferred, and from which it returns.
    case deferredFrom = 170
    /// Number, 1: the mail has once left an address that still worked, and will not do so again.
    case hasMoved = 171
    /// Number: a `MoveReason`. The scheduler sets it anew for each lease.
    case moveReason = 172
    /// Number: the queue time of the turn that the mail has got under its domain's rate.
    case domainTurn = 175
    /// Text: the signing domains of waiting mail, separated by spaces.
    case signedBy = 176
    /// Number: the queue time at which mail without a turn should ask for one again.
    case domainRecall = 177
    /// Text: the recipient's provider. The standing rules have seen the mail under that name.
    case provider = 185
    /// Number: a `HoldCause`.
    case heldBy = 186
    /// Bytes: the `SpamRuling`s for which this reply was the missing evidence.
    case spamRulings = 210
}

package enum AttemptFact: UInt8, Sendable {
    /// Text.
    case provider = 1
    /// Text: the pool address that the connection came from.
    case source = 2
    /// Text: the next host's IP address.
    case address = 3
    /// Text: the TLS version; absent without TLS.
    case tls = 4
    /// Text: who demanded what of the host's certificate.
    case tlsCheck = 5
    /// Text: which keys signed, or why none did.
    case dkim = 6
    /// Number: the time that the transaction took.
    case milliseconds = 7
    /// Empty: the next host is the recipient's own, and no route's.
    case atMX = 20
    /// Text: our own end of the connection, if there is no `source`.
    case localAddress = 30
    /// Text: the name of the TLS cipher suite.
    case cipher = 31
    /// Text: why the connection had no TLS although the host offers it.
    case tlsFallback = 32
    /// Texts: the common names of the subject and of the issuer of the host's certificate.
    case certificateName = 33
    case certificateIssuer = 34
    /// Number: seconds since 1970.
    case certificateExpiry = 35
    /// Bytes: the certificate's SHA-256.
    case certificateHash = 36
    /// This fact has no value. It marks a connection that failed before it could carry mail.
    case unopened = 37
    /// Text: the node's public address, if mail goes to an MX host without a pool.
    case publicAddress = 38
    /// This fact has no value. The attempt counts against the whole cluster's limits, although it
    /// has a `publicAddress`.
    case sharedLimits = 39
    /// Text: the pool that the connection came from.
    case pool = 185
}
