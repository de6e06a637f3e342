// AdmissionPolicy.swift - decides from the settings whether a sender or recipient is accepted.
//
// SMTP, HTTP, `sendmail` and `posthouse check relay` must reach the same decisions, so the
// decisions are made here, without I/O. The input is a `Principal`, which describes the client, and
// a sender, a recipient or an envelope. The result is that value in the form in which it is queued,
// or an `AdmissionRefusal`. `AdmissionSession` does whatever has to wait for the queue, the next
// host or a filter.
//
// For example, `relay.domains` lists example.com, and a client without permission to relay (a
// "stranger") connects. `decide` refuses bob@example.net. For ann@example.com, whose domain has a
// route to a mailbox server, it returns `.verify`, and the session asks that server about Ann.
//
// Add a new rule to the step that has the rule's input. The rule then applies to every submission
// method. Docs/Reference/Admission.md lists the steps in order.

import Primitives
package import SMTP
package import Settings

/// A policy is immutable, and a reload creates a new one. It is a class because it is large and
/// each step reads it.
package final class AdmissionPolicy: Sendable {
    package enum RecipientDecision: Equatable, Sendable {
        case accept(RelayPolicy.Rule)
        /// Accept it unless its next host says that it does not exist.
        case verify(RelayPolicy.Rule)
        case refuse(AdmissionRefusal)
    }

    package let hostname: String
    /// `delivery.postmaster`, which may be empty.
    package let postmaster: String
    package let routes: RouteTable
    package let relay: RelayPolicy
    /// This is nil unless lookup tables list domains or recipients.
    package let served: ServedTables?
    /// The session checks each recipient against these rules before it calls `decide`.
    package let access: AccessRules
    /// This is nil if the settings have neither aliases nor copies.
    package let recipients: RecipientRewriting?
    /// This is nil if forwarded mail has no return domain.
    package let forwarding: ForwardingPolicy?
    package let tags: [Settings.Tag]
    /// `[feedback]` is on.
    package let takesReports: Bool
    private let isDev: Bool
    private let rewrites: ClientRewriting
    private let hidesClients: Bool
    private let keepsSubjects: Bool
    package let keepsHistory: Bool
    private let keepContent: Duration
    /// An SMTP session applies these itself, while it reads.
    package let limits: ServerLimits
    /// Whether any route verifies recipients for all clients.
    private let verifies: Bool
    private let accounts: Accounts
    private let queueLimit: (messages: UInt64, bytes: UInt64)
    /// This is nil if the settings state no limit.
    private let messagesPerUserPerHour: Int?

    package init(_ settings: Settings) {
        let relay = settings.relay
        self.hostname = settings.node.hostname
        self.postmaster = settings.delivery.postmaster
        self.routes = RouteTable(settings)
        let served = ServedTables(settings)
        self.served = served
        self.relay = RelayPolicy(
            domains: relay.domains, local: self.routes.local, tableKey: served?.domainKey)
        self.access = AccessRules(settings, local: self.routes.local)
        self.recipients = RecipientRewriting(settings, local: self.routes.local)
        self.tags = settings.tags
        self.isDev = settings.isDev
        self.takesReports = !settings.feedback.returnDomains.isEmpty
        self.forwarding = ForwardingPolicy(settings)
        self.rewrites = ClientRewriting(settings, local: self.routes.local)
        self.hidesClients = relay.hidesClient
        self.keepsSubjects = settings.history.subjects
        self.keepsHistory = settings.history.enabled
        self.keepContent = settings.history.keepContent
        self.limits = ServerLimits(
            messageBytes: UInt64(relay.maxMessageBytes), recipients: relay.maxRecipients,
            messages: relay.maxMessagesPerSession, errors: relay.maxErrors,
            received: relay.maxReceived)
        self.verifies = self.routes.verifies
        self.accounts = Accounts(settings)
        self.queueLimit = (UInt64(relay.queuedMessagesBase), UInt64(relay.maxQueuedBytes))
        self.messagesPerUserPerHour = relay.maxMessagesPerUserPerHour
    }

    // MARK: The principal

    /// In `posthouse dev`, every client is like one with a test key. Call before `identify`.
    package func confineToTests(_ principal: inout Principal) {
        guard self.isDev else { return }
        principal.bind(to: principal.keyAccount ?? Settings.devAccount, isTest: true)
    }

    /// Gives the principal its account. One that may not relay has none.
    package func identify(_ principal: inout Principal, among stored: (any StoredAccounts)?) {
        principal.identified =
            principal.mayRelay && !principal.isRelay
            ? self.accounts.account(of: principal, among: stored) : .success(nil)
    }

    /// Returns nil if no user has logged in. An API key or a customer has a quota instead.
    package func userLimit(of principal: Principal) -> UserLimit? {
        guard principal.user != nil, principal.keyAccount == nil,
            principal.account?.isCustomer != true
        else { return nil }
        return UserLimit(stated: self.messagesPerUserPerHour, account: principal.account)
    }

    package func keepsSubjects(of principal: Principal) -> Bool {
        principal.account?.options.keepsSubjects ?? self.keepsSubjects
    }

    /// Whether our Received field leaves the client out. Strangers are always named.
    package func hides(_ principal: Principal) -> Bool {
        // The person who resends a message is not its origin.
        if principal.resendsFor != nil { return true }
        return principal.mayRelay && principal.listener?.settings.hidesClient ?? self.hidesClients
    }

    // MARK: Sender and recipients

    /// The sender under which the message is accepted.
    ///
    /// - Parameter address: as the grammar gives it; "" is the null sender.
    package func sender(
        _ address: String, of principal: Principal
    ) -> Result<String, AdmissionRefusal> {
        if case .failure(let refusal) = principal.identified { return .failure(refusal) }
        let sender = principal.mayRelay ? self.rewriting(for: principal).sender(address) : address
        if let reply = principal.sendingAccount?.refusal(ofSender: sender) {
            return .failure(.account(reply))
        }
        return .success(sender)
    }

    /// - Parameters:
    ///   - recipient: gets the address under which it is accepted.
    ///   - sender: as it was accepted. Its route may spare the callout.
    package func decide(
        _ recipient: inout Recipient, from sender: String = "", of principal: Principal
    ) -> RecipientDecision {
        // A customer has no users on this machine, so a mistyped address would reach the operator.
        if principal.account?.isCustomer == true, !recipient.isPostmaster, !self.isDev,
            self.routes.local.isLocal(recipient.domain)
        {
            return .refuse(.badAddress(recipient.address))
        }
        let mayRelay = principal.mayRelay
        recipient.address = self.relay.address(of: recipient, mayRelay: mayRelay)
        switch self.relay.decide(recipient, mayRelay: mayRelay) {
        case .refuse(let reply):
            let delay = reply == .relayDenied ? self.served?.delay(of: recipient) : nil
            return .refuse(delay ?? .relay(reply))
        case .accept(let rule):
            return self.mustVerify(recipient, rule, principal, sender)
                ? .verify(rule) : .accept(rule)
        }
    }

    /// Returns the alias targets of a recipient that `rule` has accepted, or nil if it has no
    /// alias.
    ///
    /// - Parameter sender: as it was accepted.
    package func targets(
        of recipient: Recipient, by rule: RelayPolicy.Rule, from sender: String,
        of principal: Principal
    ) throws(AdmissionRefusal) -> [String]? {
        // The postmaster's mail goes to any domain without an alias too.
        let isStranger = !principal.mayRelay && rule != .postmaster
        let targets = try self.recipients?.targets(of: recipient.address, isStranger: isStranger)
        if isStranger, let served, targets?.count ?? 1 == 1 {
            let last = Recipient(address: targets?.first ?? recipient.address)
            let alias = targets == nil ? nil : self.recipients?.aliases?.expand(recipient.address)
            // An alias or `delivery.postmaster` may say that the mailbox exists.
            if alias?.isSpelledOut != true,
                last.address.lowercased() != self.postmaster.lowercased()
            {
                try served.requireListed(last, self.relay, self.routes)
            }
        }
        guard self.routes.refuses else { return targets }
        // If only some targets are refused, the sender gets a report about those.
        let (all, client) = (targets ?? [recipient.address], self.routeClient(principal, sender))
        let refusals = all.compactMap {
            self.routes.refusal(of: Recipient(address: $0), from: client)
        }
        guard let first = refusals.first, refusals.count == all.count else { return targets }
        // A target that is only deferred can still get the mail when the client tries again.
        throw .route(refusals.first(where: { !$0.isPermanent }) ?? first)
    }

    /// What routes will know of the message once it is queued.
    package func routeClient(_ principal: Principal, _ sender: String) -> RouteClient {
        RouteClient(sender: principal.mayRelay ? sender : nil, account: principal.account?.name)
    }

    package func mustVerify(target: String, from sender: String, of principal: Principal) -> Bool {
        let recipient = Recipient(address: target)
        guard case .accept(let rule) = self.relay.decide(recipient, mayRelay: true) else {
            return false
        }
        return self.mustVerify(recipient, rule, principal, sender)
    }

    /// `route.verify` applies only to SMTP. Other submission methods get a bounce instead.
    private func mustVerify(
        _ recipient: Recipient, _ rule: RelayPolicy.Rule, _ principal: Principal, _ sender: String
    ) -> Bool {
        guard principal.wayIn == .smtp, rule != .postmaster, self.verifies || rule == .ours,
            let route = self.routes.verifier(
                of: recipient, from: self.routeClient(principal, sender))
        else { return false }
        if route.maildir != nil { return true }
        switch route.verify {
        case .some(.rcpt): return true
        case .some(.none): return false
        // By default, verify our own routed domains. A client that may relay gets a bounce instead.
        case nil:
            return rule == .ours && !principal.mayRelay && self.served?.names(recipient) != true
        }
    }

    /// Strangers must not learn who is on the suppression list.
    package func appliesSuppression(to principal: Principal) -> Bool {
        principal.mayRelay && !principal.isRelay
    }

    // MARK: The message

    /// Gives a complete message what the queue must know of its principal.
    package func annotate(_ envelope: inout Envelope, of principal: Principal, limit: UserLimit?) {
        envelope.isTrusted = principal.mayRelay
        envelope.isIncoming = !principal.mayRelay && !principal.isRelay
        if let key = principal.key, !principal.isRelay { envelope.user = key.text }
        if principal.isHiddenOperator { envelope.user = "operator" }
        if let submitter = principal.submitter { envelope.user = submitter.user }
        if let account = principal.account { self.annotate(&envelope, for: account) }
        limit?.annotate(&envelope)
        // A developer must see the password reset that the application has sent.
        if self.isDev { envelope.facts[number: .isNotKept] = nil }
        if envelope.facts.has(.isNotKept) {
            // A bounce would carry the body to the sender's mailbox, or to the postmaster.
            envelope.ret = .headers
            return
        }
        if principal.account?.options.keepContent ?? self.keepContent > .zero, !principal.isRelay {
            envelope.facts[number: .keepsContent] = 1
        }
    }

    package func annotate(_ envelope: inout Envelope, for account: Account) {
        account.annotate(&envelope)
        if account.hasQuota { self.addQueueLimit(to: &envelope) }
    }

    /// Adds the queue's limit, from which `apply` derives an account's quota.
    package func addQueueLimit(to envelope: inout Envelope) {
        envelope.facts[number: .queueMessagesMax] = self.queueLimit.messages
        envelope.facts[number: .queueBytesMax] = self.queueLimit.bytes
    }

    /// All addresses without a domain are the postmaster, who gets one copy. If there are aliases,
    /// each name may have its own, and `RecipientRewriting` merges what is left.
    package func mergePostmasters(in envelope: inout Envelope) {
        guard self.recipients == nil, envelope.recipients.count > 1,
            let first = envelope.recipients.firstIndex(where: \.domain.isEmpty)
        else { return }
        envelope.recipients[(first + 1)...].removeAll(where: \.domain.isEmpty)
    }

    /// A filter's addresses may lack a domain, like those of a client that may relay.
    package func qualify(_ envelope: inout Envelope) {
        envelope.sender = self.routes.local.sender(envelope.sender)
        for (index, recipient) in envelope.recipients.enumerated() where recipient.domain.isEmpty {
            envelope.recipients[index].address = self.relay.address(of: recipient, mayRelay: true)
        }
    }
}

// MARK: A message that arrives whole

extension AdmissionPolicy {
    /// Checks the limits and the addresses' syntax, as an SMTP session does while it reads
    /// commands.
    ///
    /// - Returns: `given` with its addresses as the grammar gives them.
    package func envelope(
        _ given: Envelope, contentBytes: Int, of principal: Principal
    ) throws(AdmissionRefusal) -> Envelope {
        guard principal.isRelay || contentBytes <= self.limits.messageBytes else {
            throw .tooLarge(limitBytes: self.limits.messageBytes)
        }
        guard (1...self.limits.recipients).contains(given.recipients.count) else {
            throw .recipientCount(limit: self.limits.recipients)
        }
        guard let from = Path.address(given.sender, .reverse) else {
            throw .badAddress(given.sender)
        }
        var envelope = given
        (envelope.sender, envelope.utf8) = (from.address, from.isUTF8)
        for (index, recipient) in given.recipients.enumerated() {
            guard let to = Path.address(recipient.address) else {
                throw .badAddress(recipient.address)
            }
            envelope.recipients[index].address = to.address
            if to.isUTF8 { envelope.utf8 = true }
        }
        if envelope.utf8 { envelope.eightBit = true }
        return envelope
    }

    /// Returns the rules that rewrite the sender and the header of a client that may relay.
    package func rewriting(for principal: Principal) -> AddressRewriting {
        self.rewrites.rewriting(for: principal)
    }

    /// The rules of every kind of client.
    package var rewritings: [AddressRewriting] { self.rewrites.all }

    /// Treats content as an SMTP session does for a client that may relay.
    package func reader(for principal: Principal, sender: String) -> ContentReader {
        let rewriting = self.rewriting(for: principal)
        return ContentReader(
            maxBytes: principal.isRelay ? .max : self.limits.messageBytes,
            maxReceived: self.limits.received, rewriting: rewriting,
            repair: HeaderRepair(sender: sender, before: rewriting))
    }

    /// Whether a refusal may be reported to this sender. One that the principal may not use is
    /// somebody else's address, so the postmaster is told instead.
    ///
    /// - Parameter principal: has been identified.
    package func mayReport(to sender: String, of principal: Principal) -> Bool {
        guard !sender.isEmpty, case .success = self.sender(sender, of: principal) else {
            return false
        }
        // A report has the message in it, and must not take it past a rule.
        let access = self.access.decide(sender: sender, recipient: sender, of: principal)
        return access.refusal == nil && access.holdReason == nil
    }

    /// A local user chooses who gets a report, and can cause any number. So a report counts against
    /// the rate of the user's account, though the account's domains do not apply to it. They would
    /// apply to a customer's mail when it is signed, so a customer's reports have no account.
    package func envelope(ofReportTo recipient: String, on principal: Principal) -> Envelope {
        var envelope = Envelope(sender: "", recipients: [Recipient(address: recipient)])
        if let account = principal.account, !account.isCustomer { account.annotate(&envelope) }
        // If the report fails in its turn, the queue tells the postmaster.
        envelope.facts[number: .reportsFailure] = 1
        return envelope
    }

    /// Returns nil while the content is within the limits.
    package func refusal(ofContentIn reader: ContentReader) -> AdmissionRefusal? {
        guard let fault = reader.fault else { return nil }
        return fault == .loop ? .tooManyHops : .tooLarge(limitBytes: self.limits.messageBytes)
    }
}
