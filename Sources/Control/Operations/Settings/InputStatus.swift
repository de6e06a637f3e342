// InputStatus.swift - what a node says in the status and the log about the files that it submits.

import Cluster
import Logging
import NodeAPI
import Primitives

/// How an attempt to submit a node's files has ended.
enum SubmissionOutcome {
    case accepted
    case refused(SettingsRefusal)
    /// The upgrade would change the node's effective settings.
    case differs(SettingsRefusal)
    /// The cluster stores nothing at present.
    case notStored(reason: String)
    /// The node cannot open the newest version, and `SettingsStatus` says why.
    case lacksVersion

    var refusal: SettingsRefusal? {
        switch self {
        case .refused(let refusal), .differs(let refusal): refusal
        case .accepted, .notStored, .lacksVersion: nil
        }
    }

    func problem(of name: NodeName) -> StatusReason? {
        switch self {
        case .accepted, .lacksVersion: nil
        case .refused(let refusal):
            StatusReason(
                .reloadRefused,
                "\(name) has refused its settings files, so their changes do not apply: "
                    + refusal.shortened)
        case .differs(let refusal):
            StatusReason(
                .noSettings, "\(name) handles no mail since its upgrade: \(refusal.shortened)",
                remedy: "give all nodes the same files and reload them, or run posthouse config "
                    + "submit on \(name) to make its files count for all nodes")
        case .notStored(let reason):
            StatusReason(
                .reloadRefused,
                "the changed files of \(name) do not apply yet, because they cannot be stored: "
                    + reason,
                remedy: "remove that cause; \(name) keeps trying")
        }
    }
}

struct InputStatus {
    private let node: NodeAccess
    private let name: NodeName
    /// The sentences that are in the log already, by their sources.
    private var logged: [String: [String]] = [:]

    init(_ node: NodeAccess, name: NodeName) {
        self.node = node
        self.name = name
    }

    mutating func report(_ outcome: SubmissionOutcome, from source: String) {
        for sentence in self.publish(outcome.problem(of: self.name).asArray, from: source) {
            self.node.logger.error(
                "this node's files are not stored", metadata: ["reason": "\(sentence)"])
        }
    }

    /// - Parameters:
    ///   - differing: the settings in which the files differ from the newest version.
    ///   - narrowed: what other parts still give to the lists that the files have narrowed.
    mutating func report(differing: [String], narrowed: [String]) {
        var notes = narrowed.map {
            StatusReason(
                .filesIgnored, "\(self.name) has narrowed a list in its files, but \($0)",
                remedy: "if you meant to remove those entries too, remove them there")
        }
        if !differing.isEmpty {
            let start = "the files of \(self.name) differ from the cluster's settings, which apply"
            notes.append(StatusReason(.filesIgnored, "\(start): \(SettingsStatus.list(differing))"))
        }
        for sentence in self.publish(notes, from: "files") {
            self.node.logger.warning(
                "this node's files differ from the cluster's settings",
                metadata: ["reason": "\(sentence)"])
        }
    }

    /// - Returns: the sentences that are new.
    private mutating func publish(_ reasons: [StatusReason], from source: String) -> [String] {
        self.node.report(symptoms: reasons, from: source)
        let sentences = reasons.map(\.sentence)
        let old = self.logged.updateValue(sentences, forKey: source) ?? []
        return sentences.filter { !old.contains($0) }
    }
}
