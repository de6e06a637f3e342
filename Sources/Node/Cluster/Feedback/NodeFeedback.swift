// NodeFeedback.swift - creates the cluster's secret for return addresses and unsubscribe links.
//
// Outgoing mail carries tokens that trace a later bounce, complaint or unsubscribe to its
// recipient. Any node must be able to verify a token, so no mail may leave with a token whose
// secret is not committed. A node proposes 32 random bytes as soon as its settings have
// `[feedback]` or `api.url`, on the condition that no secret exists yet. Backups therefore have the
// secret before any mail needs it.
//
// For each lease, which is mail that this node has been assigned to deliver, `decide` returns the
// key and the rules for its tokens. If the secret is not committed yet, the lease is given back.
//
// For example, an operator enables `[feedback]`, and three nodes each propose a secret. The first
// proposal in the log wins, the other two fail their condition, and all nodes use the same key.
//
// The class is confined to the node's loop. See Docs/Internals/History.md#feedback.

package import Feedback
import Logging
import MailQueue
import NodeAPI
import OpenSSL
import Primitives
import QueueModel
import Replication
import SMTP
import Settings
import Tables

final class NodeFeedback {
    enum Decision {
        case withoutFeedback
        case withFeedback(FeedbackInputs)
        /// The secret has been proposed. A lease that is given back now returns after the commit.
        case notYet
    }

    private let context: NodeContext
    private var settings: FeedbackOptions?
    /// The cached rules are reset when the settings, the secret, an account or a domain changes.
    private var rules: FeedbackRules?
    private var key: FeedbackKey?
    private var isProposing = false
    private var hasWarned = false

    init(_ context: NodeContext) { self.context = context }

    fileprivate func use(_ settings: FeedbackOptions, _ tables: NodeTables) {
        if self.settings == nil {
            tables.watch(FeedbackSecret.table) { [unowned self] view in
                (self.key, self.rules) = (FeedbackKey(ResidentRows<FeedbackSecret>(view)), nil)
            }
            for table in [AccountRow.table, SigningDomain.table] {
                tables.watch(table) { [unowned self] _ in self.rules = nil }
            }
        }
        (self.settings, self.rules) = (settings, nil)
        self.makeSecretIfWanted()
    }

    /// Proposes the secret early, so that backups have it before any mail needs it.
    func makeSecretIfWanted() {
        guard self.key == nil, self.settings?.needsSecret == true, !self.isProposing,
            self.context.phase == .ready
        else { return }
        var batch = TableBatch()
        batch.put(FeedbackSecret(Secrets.randomBytes(FeedbackSecret.byteCount)), if: .absent)
        self.isProposing = true
        self.context.propose(.change(batch), .answer { _ in self.isProposing = false })
    }

    func decide(_ work: DeliveryWork) -> Decision {
        if work.envelope.isIncoming {
            guard let forwarding = Forwarding(in: work.envelope.facts), let settings,
                !settings.feedback.domainOfForwardedMail.isEmpty,
                work.recipients.contains(where: { $0.index >= forwarding.start })
            else { return .withoutFeedback }
            return self.feedback(for: work, settings)
        }
        let hasList = work.envelope.facts.has(.list)
        guard hasList || self.settings?.feedback.isOn == true, let settings, !work.isReport,
            work.client.sender != nil
        else { return .withoutFeedback }
        if hasList, settings.linkStart == nil, !self.hasWarned {
            self.hasWarned = true
            self.context.logger.warning(
                "mail that names a list gets no unsubscribe link: set api.url",
                metadata: ["id": "\(work.id.message.text)"])
        }
        return settings.isOn ? self.feedback(for: work, settings) : .withoutFeedback
    }

    private func feedback(for work: DeliveryWork, _ settings: FeedbackOptions) -> Decision {
        guard let key else {
            self.makeSecretIfWanted()
            return .notYet
        }
        let rules =
            self.rules
            ?? FeedbackRules(
                settings, key: key,
                accounts: self.context.machine.queue.records.tables.rows(
                    AccountRow.self, at: .zero),
                domains: self.context.machine.queue.records.tables.rows(
                    SigningDomain.self, at: .zero))
        self.rules = rules
        return .withFeedback(FeedbackInputs(rules: rules, facts: work.envelope.facts))
    }
}

extension NodeAccess {
    /// Call before the node starts, and after each reload.
    package func use(_ settings: FeedbackOptions) {
        self.node.onLoop { $0.feedback.use(settings, $0.tables) }
    }
}
