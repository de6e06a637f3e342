// NodeMarks.swift - makes the cluster's secret for tokens, and gives each lease its rules.
//
// Order     no mail leaves with a token whose secret is not committed.
// Threads   confined to the node's loop.
// See       Docs/Internals/History.md#feedback.

package import Feedback
import Logging
import MailQueue
import NodeAPI
import OpenSSL
import Primitives
import Replication
import SMTP
import Settings
import Tables

final class NodeMarks {
    enum Decision {
        case unmarked
        case marked(Marking)
        /// The secret has been proposed. A lease that is given back now returns after it.
        case notYet
    }

    private let context: NodeContext
    private var settings: MarkSettings?
    /// Nil after each change of what they are made from.
    private var rules: MarkRules?
    private var key: MarkKey?
    private var isProposing = false
    private var hasWarned = false

    init(_ context: NodeContext) { self.context = context }

    fileprivate func use(_ settings: MarkSettings, _ tables: NodeTables) {
        if self.settings == nil {
            tables.watch(MarkSecret.table) { [unowned self] view in
                (self.key, self.rules) = (MarkKey(ResidentRows<MarkSecret>(view)), nil)
            }
            for table in [ManagedAccount.table, SigningDomain.table] {
                tables.watch(table) { [unowned self] _ in self.rules = nil }
            }
        }
        (self.settings, self.rules) = (settings, nil)
        self.makeSecretIfWanted()
    }

    /// Early, so that the backups have it before any mail needs it.
    func makeSecretIfWanted() {
        guard self.key == nil, self.settings?.isOn == true, !self.isProposing,
            self.context.phase == .ready, self.context.machine.queue.level >= FeatureLevel.marks
        else { return }
        var batch = TableBatch()
        batch.put(MarkSecret(Secrets.randomBytes(MarkSecret.byteCount)), if: .absent)
        self.isProposing = true
        self.context.propose(.change(batch), .answer { _ in self.isProposing = false })
    }

    func decide(_ work: DeliveryWork) -> Decision {
        let hasList = work.envelope.facts.has(.list)
        guard hasList || self.settings?.feedback.isOn == true, let settings, !work.isReport,
            work.client.sender != nil, self.context.machine.queue.level >= FeatureLevel.marks
        else { return .unmarked }
        if hasList, settings.linkStart == nil, !self.hasWarned {
            self.hasWarned = true
            self.context.logger.warning(
                "mail that names a list gets no unsubscribe link: set api.url",
                metadata: ["id": "\(work.id.message.text)"])
        }
        guard settings.isOn else { return .unmarked }
        guard let key else {
            self.makeSecretIfWanted()
            return .notYet
        }
        let rules =
            self.rules
            ?? MarkRules(
                settings, key: key,
                accounts: self.context.machine.queue.tables.rows(ManagedAccount.self, at: .zero),
                domains: self.context.machine.queue.tables.rows(SigningDomain.self, at: .zero))
        self.rules = rules
        return .marked(Marking(rules: rules, facts: work.envelope.facts))
    }
}

extension NodeAccess {
    /// Call before the node starts, and after each reload.
    package func use(_ settings: MarkSettings) {
        self.node.onLoop { $0.marks.use(settings, $0.tables) }
    }
}
