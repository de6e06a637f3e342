// StatusReason.swift - one occurrence of a problem, on its way from a node to the operator.
//
// See       ProblemKind (the declaration), NodeVitals (how peers learn of an occurrence),
//           StatusReason+Lists.swift, Docs/Reference/Status.md.

package import Primitives

/// One line of `cluster status`: a reason, a warning or a note.
package struct StatusReason: Hashable, Sendable {
    package struct Subject: Hashable, Sendable {
        package var kind: ProblemKind.Subject
        package var name: String

        package init(_ kind: ProblemKind.Subject, _ name: String) {
            self.kind = kind
            self.name = name
        }
    }

    /// Identifies an occurrence for as long as it lasts, on every node and whatever its wording.
    package struct Identity: Hashable, Sendable {
        package var label: String
        package var subject: Subject?

        package init(_ label: String, _ subject: Subject?) {
            self.label = label
            self.subject = subject
        }

        /// For example `host_unusable host:smtp.example.com:587`.
        package var text: String {
            self.label + (self.subject.map { " \($0.kind.rawValue):\($0.name)" } ?? "")
        }
    }

    /// How long a raised problem lasts, unless its source withdraws it earlier.
    package enum Life: Sendable {
        case unlimited
        /// The problem ends unless it is raised again.
        case renewed
        /// The problem must be renewed too, and is shown only while mail is queued.
        case whileMailWaits
        /// The problem also outlasts a success, because a host may accept only its own domains.
        case whileMailIsRefused
    }

    /// The maximum length of an error text that a sentence quotes.
    package static let errorCharactersMax = 200

    package let label: ProblemKind
    /// The label as it is shown. A peer of a later release may send a label that is not declared.
    package private(set) var name: String
    package private(set) var weight: ProblemKind.Weight
    /// A cause is as severe as the most severe of its effects.
    package internal(set) var severity: ProblemKind.Severity
    /// The node that has the problem. In a node's vitals, nil stands for that node.
    package var node: NodeName?
    /// The description, without a final period.
    package var sentence: String
    /// The next step, with the command if there is one.
    package var remedy: String
    /// What the problem is about, if that is not just a node.
    package var subject: Subject?
    /// The reply or the error that `sentence` quotes.
    package internal(set) var reply: String?
    /// The queue's names of the next hops, providers and pools whose mail the problem concerns.
    package var destinations: [String] = []
    /// The number of deliveries that wait because of the problem, if it is known.
    package var waiting: Int?
    package var life: Life
    /// An occurrence may differ from the trait of its declaration.
    package var needsAttention: Bool
    /// Planned work explains the problem for this long, so nobody is notified before.
    package var plannedFor = Duration.zero
    /// The problem as a part of which this one is shown. See `linkingCauses`.
    package var cause: Identity?
    /// The sentences of the problems that are shown as a part of this one.
    package var effects: [String] = []

    /// - Parameter remedy: replaces the declared remedy, if more is known about this occurrence.
    package init(
        _ label: ProblemKind, on node: NodeName? = nil, _ sentence: String, remedy: String? = nil
    ) {
        self.label = label
        self.name = label.rawValue
        self.weight = label.weight
        self.severity = label.severity
        self.life = label.has(.expires) ? .renewed : .unlimited
        self.needsAttention = label.has(.needsAttention)
        self.node = node
        self.sentence = sentence
        self.remedy = remedy?.filter { $0 != "`" } ?? label.remedy(on: node)
    }

    /// Appends the start of a reply or an error to the sentence.
    package func quoting(_ text: String?) -> StatusReason {
        guard let text, !text.isEmpty else { return self }
        let reply = String(text.prefix(Self.errorCharactersMax))
        var reason = self
        reason.reply = reply
        reason.sentence += ": \(reply)"
        return reason
    }

    /// Replaces `NODE`, which stands for the name in code that does not know its node.
    package func raised(by name: NodeName) -> StatusReason {
        guard self.node == nil, self.label.subject == .node else { return self }
        var reason = self
        if self.label.has(.expires) {
            reason.sentence.replace("NODE", with: name, maxReplacements: 1)
        }
        if self.remedy == self.label.remedy(on: nil) { reason.remedy = self.label.remedy(on: name) }
        return reason
    }

    /// Creates the occurrence that a peer has reported.
    package init(named name: String, on node: NodeName?, _ sentence: String, remedy: String) {
        self.init(ProblemKind(rawValue: name) ?? .nodeNotice, on: node, sentence, remedy: remedy)
        self.name = name
    }

    package func about(_ kind: ProblemKind.Subject, _ name: String) -> StatusReason {
        var reason = self
        reason.subject = Subject(kind, name)
        return reason
    }

    /// Moves the occurrence to another list of the status than the declared one.
    package func weighing(_ weight: ProblemKind.Weight) -> StatusReason {
        var reason = self
        reason.weight = weight
        reason.severity = weight == .note ? .note : min(self.label.severity, .warning)
        return reason
    }

    /// Returns the occurrence for evidence that may have a harmless cause, so that it wakes nobody.
    package var unconfirmed: StatusReason {
        var reason = self
        if reason.severity == .critical { reason.severity = .warning }
        return reason
    }

    package var isUnconfirmed: Bool {
        self.label.severity == .critical && self.severity == .warning
    }

    package var isWarning: Bool { self.weight == .warning }

    /// Whether somebody must act. `[notify]` reports exactly these problems.
    package var isGrave: Bool {
        self.severity == .critical || self.needsAttention
            || (self.weight == .reason && !self.label.has(.passes))
    }

    package var identity: Identity {
        guard self.label.subject != .cluster else { return Identity(self.name, nil) }
        return Identity(self.name, self.subject ?? self.node.map { Subject(.node, $0) })
    }
}

/// Takes the problems of a node's components, on any thread.
package protocol ProblemSink: Sendable {
    /// Replaces the problems that `source` has reported before.
    func report(symptoms: [StatusReason], from source: String)
}

extension ProblemSink {
    /// Raises the only problem of `source`, or withdraws it if `problem` is nil.
    package func raise(_ problem: StatusReason?, from source: String) {
        self.report(symptoms: problem.asArray, from: source)
    }
}
