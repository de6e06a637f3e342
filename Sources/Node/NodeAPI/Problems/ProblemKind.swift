// ProblemKind.swift - the one declaration of a problem, from which all its displays derive.
//
// Problem   the status, `doctor`, the console, the metrics and the reference all show problems. If
//           each of them kept its own list of labels, a new problem would be missing from some.
// Example   `diskSlow` is declared as a reason about a node. A node that finds the problem reports
//           `StatusReason(.diskSlow, on: "b", "the disk of b ...")`. The cluster is then degraded
//           on every node, the status shows the declared remedy, and the reference has a row.
// See       StatusReason (one occurrence); Docs/Contributing.md, "Add a problem".

package import Primitives

package struct ProblemKind: Hashable, Sendable {
    /// The list of the status in which a problem appears. Raw values are sent to peers.
    package enum Weight: UInt8, Sendable {
        /// A reason makes the cluster degraded, so upgrades wait for its end.
        case reason = 0
        /// A warning says that mail, clients or events wait although the nodes work. It leaves
        /// health and readiness alone, because no other node would do better.
        case warning
        case note
    }

    /// The most severe case is the smallest.
    package enum Severity: Comparable, Sendable {
        /// The problem does not pass by itself, and mail is refused, stuck or in danger.
        case critical
        case warning
        case note

        package var name: String {
            switch self {
            case .critical: "critical"
            case .warning: "warning"
            case .note: "note"
            }
        }
    }

    /// What a problem is about. Raw values appear in JSON.
    package enum Subject: String, Sendable {
        case cluster, node, zone
        case provider = "site"
        case host, pool, source, account, webhook
    }

    package enum Trait: Sendable {
        /// The problem is the verdict on the whole cluster's mail.
        case outage
        /// The mail that the problem concerns cannot leave.
        case holdsMailUp
        /// The problem ends unless it is raised again, because no success may follow the failure.
        case expires
        /// The problem keeps the node from accepting and delivering mail.
        case withholdsMail
        /// The problem keeps a node from accepting mail, so it explains `mail_refused`.
        case refusesMail
        /// The problem is listed for each node and stays after its repair. `[notify]` therefore
        /// reports its effects instead.
        case lingers
        /// The problem concerns the flow of mail rather than its safety, as every warning does.
        case affectsFlow
        /// A restart of another server also causes the problem, so it begins as a warning.
        case mayBeBrief
        /// The problem normally ends by itself.
        case passes
        /// The problem is not critical yet, but somebody must act, so `[notify]` reports it.
        case needsAttention
        /// The problem sums up the last minutes, so it has already lasted when it is found.
        case summarizesPast
        /// The problem knows more than its cause does, so its remedy replaces that of the cause.
        case refinesCause
        /// The problem causes or sums up many others, so it is ranked before them.
        case ranksFirst
        /// A change of the settings can cause the problem, so the last change is shown with it.
        case dependsOnSettings
        /// `doctor` warns of the problem although it is only a note.
        case warnsInDoctor
        /// Only `cluster problems` shows the problem.
        case onlyInProblemList
    }

    /// The action that `cluster problems` and the console offer to end a problem.
    package enum Step: Sendable {
        case resumeProvider, resumeAccount, undrain, finalize, releaseReports
    }

    /// The label in JSON, in metrics and between nodes. A released label never changes.
    package let rawValue: String
    package let weight: Weight
    package let severity: Severity
    package let subject: Subject
    private let traits: [Trait]
    /// The problem is shown as a part of one of these, if both concern the same node or subject.
    package let causes: [ProblemKind]
    package let step: Step?
    /// The explanation in the reference, in Markdown.
    package let meaning: String
    /// The usual next step. Commands stand in backticks, and placeholders are in capitals.
    package let remedy: String

    /// - Parameter severity: by default, a note is a `note` and any other problem a `warning`.
    init(
        _ label: String, _ weight: Weight, _ severity: Severity? = nil, about subject: Subject,
        traits: [Trait] = [], causes: [ProblemKind] = [], step: Step? = nil, meaning: String,
        remedy: String
    ) {
        self.rawValue = label
        self.weight = weight
        self.severity = severity ?? (weight == .note ? .note : .warning)
        self.subject = subject
        self.traits = traits
        self.causes = causes
        self.step = step
        self.meaning = meaning
        self.remedy = remedy
    }

    /// Fails if this release does not know the label.
    package init?(rawValue: String) {
        guard let kind = Self.byLabel[rawValue] else { return nil }
        self = kind
    }

    package static let all: [ProblemKind] = Array(
        [
            Self.ofCluster, Self.ofNode, Self.ofFlow, Self.ofDelivery, Self.ofService,
            Self.ofSettings,
        ]
        .joined())

    private static let byLabel: [String: ProblemKind] = Dictionary(
        uniqueKeysWithValues: Self.all.map { ($0.rawValue, $0) })

    package static func == (one: Self, other: Self) -> Bool { one.rawValue == other.rawValue }

    package func hash(into hasher: inout Hasher) { hasher.combine(self.rawValue) }

    package func has(_ trait: Trait) -> Bool { self.traits.contains(trait) }

    static let alarmPrefix = "alarm_"

    /// The name in `alarms` of the JSON status, which lists the problems with such a label.
    package var alarmName: String? {
        let name = self.rawValue.trimmingPrefix(Self.alarmPrefix)
        return name == self.rawValue ? nil : String(name)
    }

    package var isOutage: Bool { self.has(.outage) }
    package var holdsMailUp: Bool { self.has(.holdsMailUp) }

    /// Returns the remedy as plain text, with the node's name in place of `NODE`.
    package func remedy(on node: NodeName?) -> String {
        let text = self.remedy.filter { $0 != "`" }
        return node.map { text.replacing("NODE", with: $0) } ?? text
    }
}

extension ProblemKind: CustomStringConvertible {
    package var description: String { self.rawValue }
}
