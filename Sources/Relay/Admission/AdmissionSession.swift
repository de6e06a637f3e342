// AdmissionSession.swift - takes one client's messages through the checks that precede the queue.
//
// Admission decides whether the relay accepts a message. Mail arrives by SMTP, HTTP or `sendmail`,
// and none of these methods may bypass a rule, so all of them use this class.
//
// For each message, the caller invokes `sender`, then `recipient` for each address, then `begin`,
// `append` for each piece of content, and `finish`. The answers go to the `AdmissionClient`, and
// may arrive asynchronously. At each step, the settings (`AdmissionPolicy`) and the queue's state
// are checked first, and the external filters last.
//
// For example, `RCPT TO:<ann@example.com>` is checked against the access rules and the relay rules,
// and its aliases are expanded. Where they apply, the suppression list, Ann's mailbox server and
// the filters are consulted next. The client gets the first refusal, or else 250.
//
// This file handles the sender and the recipients; SessionContent.swift handles the content.
// Docs/Reference/Admission.md lists all checks in order.

package import MailPolicy
package import NIOCore
import NodeAPI
import Primitives
package import SMTP
import Settings

/// A session is confined to one event loop.
package final class AdmissionSession {
    let service: AdmissionService
    let loop: any EventLoop  // existential: NIO's own type
    /// The client is nil after `end`.
    private(set) var client: (any AdmissionClient)?  // existential: one witness call for each step
    private(set) var rules: AdmissionRules
    /// The filters of `rules` take over with the next message.
    var hasNewRules = false
    /// The principal is identified for each message, so a reload or a login applies to the next
    /// one.
    package internal(set) var principal: Principal
    /// This holds the last recipient's full address, and the rule that lets the client send to it.
    /// The value is nil if no rule does, or if the address receives bounces or complaints.
    package private(set) var permitted: (address: String, rule: RelayPolicy.Rule)?
    private(set) var userLimit: UserLimit?
    /// The message's sender before it was rewritten.
    private(set) var givenSender = ""
    private(set) var acceptedSender = ""
    var tally = TargetTally()
    /// See `WholeMessage.skipsSuppressed`, and the account's option of that name.
    var skipping: Skipping?

    var report = ReportStep.open

    /// The sink stores the message that is being received.
    var sink: (any MessageSink)?  // existential: one witness call for each piece
    var authors: AuthorCheck?
    /// The search runs only for accounts' keys, since other clients may relay through Amazon.
    var placeholder: PlaceholderSearch?
    var recorded = RecordedFields()
    var tagger = HeaderTagger()
    var marks = RepeatMarks()
    /// Whether the queue could recognize a retry of the last message.
    package var hasFingerprint: Bool { self.marks.fingerprint != nil }
    var repair: StoredRepair?
    /// The session is being transcribed, so an accepted message stays until `takeAccepted`.
    package var keepsAccepted = false
    var accepted: (envelope: Envelope, bytes: UInt64)?
    /// The chain is nil if no filter applies to this client.
    var filters: FilterChain?
    /// These hold the message until the filters have answered, and the queue id that they are told.
    var filtered: FilteredMessage?
    var reservedID: QueueID?
    /// The message's memory, as last reported to `ContentMemory`.
    var heldBytes = 0
    /// The part of that memory which is charged to an owner, and the owner of the groups.
    var charged: (owner: ResourceOwner, bytes: Int)?
    private var groupOwner: ResourceOwner?
    /// The recipients that the message has, and their groups that `ContentMemory` counts.
    private(set) var counted = (recipients: 0, groups: 0)
    /// The message is refused for lack of memory; its remainder is discarded.
    var isOverMemory = false
    /// See `checkShareOfUpload`.
    var hasCheckedUpload = false
    /// The disk has enough in flight: append nothing until `AdmissionClient.resumeContent`.
    package internal(set) var isFull = false
    /// The queue has the whole message; its verdict is pending.
    package internal(set) var isFinishing = false

    /// These three are kept from one message to the next, which saves their allocations.
    var trace: ClientTrace?
    var messageFacts = Facts<MessageFact>()
    var destination: (domain: String, name: String)?
    /// The closure is created once per session, and `end` releases it. A weak reference would slow
    /// each retain.
    private(set) lazy var onRoom: () -> Void = { self.resume() }

    /// The session keeps `client` until `end`.
    package init(
        _ service: AdmissionService, _ rules: AdmissionRules, client: any AdmissionClient,
        principal: Principal, on loop: any EventLoop
    ) {
        self.service = service
        self.rules = rules
        self.client = client
        self.principal = principal
        self.loop = loop
    }

    package var policy: AdmissionPolicy { self.rules.policy }

    /// These rules rewrite the header of the current message.
    package var rewriting: AddressRewriting { self.policy.rewriting(for: self.principal) }

    /// The host names of all nodes.
    var ownHosts: [String] {
        let known = self.service.intake.hostnames
        return known.contains(self.policy.hostname) ? known : known + [self.policy.hostname]
    }

    /// The names in which the current message may not bring Authentication-Results.
    package var forbiddenHosts: [String] { self.principal.mayRelay ? [] : self.ownHosts }

    /// The policy applies from the next step, the filters from the next message.
    package func use(_ rules: AdmissionRules) {
        guard rules !== self.rules else { return }
        (self.rules, self.hasNewRules) = (rules, true)
        (self.trace, self.destination) = (nil, nil)
    }

    /// The client is gone. A message that the queue already has is still decided and logged.
    package func end() {
        self.client = nil
        self.filters.take()?.end()
        self.abandon()
        self.releaseRecipients()
        self.onRoom = {}
    }

    // MARK: The sender

    /// Begins a message.
    package func sender(_ address: String, of given: Principal) {
        self.givenSender = address
        self.report = .open
        self.releaseRecipients()
        if !self.tally.counted.isEmpty { self.tally = TargetTally() }
        var principal = given
        self.policy.confineToTests(&principal)
        self.policy.identify(&principal, among: self.service.accounts)
        self.principal = principal
        self.userLimit = self.policy.userLimit(of: principal)
        self.resetSkipping()
        self.recorded.begin(keepingSubject: false)
        if self.hasNewRules { self.changeFilters() }
        switch self.decideSender(address, of: principal) {
        case .failure(let refusal): self.client?.answerSender(.failure(refusal))
        case .success(let sender):
            if let account = principal.account, account.hasQuota {
                self.checkQuota(of: account, sender)
            } else if self.asksForShare, principal.mayRelay {
                self.checkShare { refusal in
                    guard let refusal else { return self.checkUserLimit(sender) }
                    self.client?.answerSender(.failure(.queue(refusal)))
                }
            } else {
                self.checkUserLimit(sender)
            }
        }
    }

    private func decideSender(
        _ address: String, of principal: Principal
    ) -> Result<String, AdmissionRefusal> {
        if let obstacle = self.service.intake.obstacle { return .failure(.queue(obstacle)) }
        guard self.hasMemoryForMessage else { return .failure(.memory) }
        return self.policy.sender(address, of: principal)
    }

    /// Checks the quota early, so that no content is sent in vain. `apply` checks again, because it
    /// sees all nodes' messages, and only then is it known whether the message is bulk.
    private func checkQuota(of account: Account, _ sender: String) {
        guard let accounts = self.service.accounts else { return self.checkUserLimit(sender) }
        var envelope = Envelope(sender: sender, recipients: [])
        self.policy.annotate(&envelope, for: account)
        self.markSimulation(in: &envelope)
        accounts.checkQuota(envelope.facts, on: self.loop) { refusal in
            guard let refusal else { return self.checkUserLimit(sender) }
            self.client?.answerSender(.failure(.queue(refusal)))
        }
    }

    private func checkUserLimit(_ sender: String) {
        guard let user = self.principal.user, let limit = self.userLimit else {
            return self.allow(sender)
        }
        self.service.intake.checkLimit(limit, of: user, on: self.loop) { hasRoom in
            if hasRoom { return self.allow(sender) }
            self.client?.answerSender(.failure(.queue(.userLimit)))
        }
    }

    private func allow(_ sender: String) {
        self.acceptedSender = sender
        if let chain = self.filters { return self.askFilters(chain, sender: sender) }
        self.client?.answerSender(.success(sender))
    }

    // MARK: The recipients

    package func access(_ recipient: Recipient) -> AccessDecision {
        self.policy.access.decide(
            sender: self.givenSender, recipient: recipient.address, of: self.principal)
    }

    /// This is called at the message's end, so that only accepted recipients can hold the message.
    func holdReason(of envelope: Envelope) -> String? {
        guard self.policy.access.mayHold else { return nil }
        for recipient in envelope.recipients {
            if let reason = self.access(recipient).holdReason { return reason }
        }
        return nil
    }

    package func recipient(_ given: Recipient) {
        self.permitted = nil
        guard self.hasRoomForRecipient() else { return self.answer(given, .memory) }
        if !self.policy.access.isEmpty, let refusal = self.access(given).refusal {
            return self.answer(given, refusal)
        }
        if self.answersAsReport(given) { return }
        // Only the recipient tells incoming mail from a report about our own mail.
        guard self.asksForShare, !self.principal.mayRelay, self.counted.recipients == 0 else {
            return self.ordinaryRecipient(given)
        }
        self.checkShare { refusal in
            guard let refusal else { return self.ordinaryRecipient(given) }
            self.answer(given, .queue(refusal))
        }
    }

    private func hasRoomForRecipient() -> Bool {
        let (recipients, groups) = self.counted
        if recipients < (groups + 1) * ContentMemory.Limit.groupRecipients { return true }
        let owner = self.groupOwner ?? self.owner(of: self.principal)
        let memory = self.service.memory
        guard memory.takeGroup(beside: groups, for: owner) else {
            self.service.intake.noteShortage(of: "memory for recipients") {
                memory.largestOwnersOfGroups
            }
            return false
        }
        self.groupOwner = owner
        self.counted.groups += 1
        return true
    }

    func releaseRecipients() {
        if let owner = self.groupOwner.take() {
            self.service.memory.release(groups: self.counted.groups, of: owner)
        }
        self.counted = (0, 0)
    }

    func ordinaryRecipient(_ given: Recipient) {
        let principal = self.principal
        var judged = given
        let decision = self.policy.decide(&judged, from: self.acceptedSender, of: principal)
        let recipient = judged
        let (rule, mustVerify): (RelayPolicy.Rule, Bool)
        switch decision {
        case .refuse(let refusal):
            if refusal == .relay(.relayDenied) {
                let named = self.policy.routes.route(for: recipient, from: .stranger)?.domains
                let domain: String = recipient.domain.lowercased()
                self.service.meter.deny(principal, routedDomain: named?.first { $0 == domain })
            }
            return self.answer(recipient, refusal)
        case .accept(let found): (rule, mustVerify) = (found, false)
        case .verify(let found): (rule, mustVerify) = (found, true)
        }
        self.permitted = (recipient.address, rule)
        do {
            let targets =
                self.isSimulator(recipient.address)
                ? nil
                : try self.policy.targets(
                    of: recipient, by: rule, from: self.acceptedSender, of: principal)
            if self.policy.recipients != nil { try self.count(targets ?? [recipient.address]) }
            if let targets { return self.judge(recipient, by: targets) }
        } catch {
            return self.answer(recipient, error)
        }
        guard self.looksUpSuppression else { return self.verify(recipient, if: mustVerify) }
        self.findSuppression(of: recipient.address) { reply in
            if let reply { return self.answer(recipient, .suppressed(reply)) }
            self.verify(recipient, if: mustVerify)
        }
    }

    func answer(_ recipient: Recipient, _ refusal: AdmissionRefusal?) {
        if refusal == nil { self.counted.recipients += 1 }
        if refusal == nil, case .open = self.report { self.report = .ordinary }
        if !self.tally.newest.isEmpty {
            if refusal != nil { self.tally.counted.subtract(self.tally.newest) }
            self.tally.newest = []
        }
        if let refusal, self.redirectsToPostmaster(recipient, after: refusal) { return }
        if let chain = self.filters {
            return self.askFilters(chain, recipient: recipient, own: refusal)
        }
        if let refusal {
            self.client?.answerRecipient(.failure(refusal))
        } else {
            self.client?.answerRecipient(.success(recipient.address))
        }
    }
}
