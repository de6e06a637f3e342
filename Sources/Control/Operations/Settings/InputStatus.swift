// InputStatus.swift - what a node says in the status and the log about its files.

import API
import Cluster
import Logging
import NodeAPI
import Primitives
import Settings
import SettingsFiles

/// How a review of a node's files has ended.
enum ReviewOutcome {
    /// - Parameters:
    ///   - settings: those in which the files differed from the version; likewise `keys`.
    ///   - isManaged: the node's set is not empty.
    case reviewed(FileElection.Standing, settings: [String], keys: [String], isManaged: Bool)
    case refused(SettingsRefusal)
    /// The cluster stores nothing at present.
    case notStored(reason: String)
    /// The node cannot open the newest version, and `SettingsStatus` says why.
    case lacksVersion

    init(_ error: any Error) {
        switch error {
        case let refusal as SettingsRefusal: self = .refused(refusal)
        case let faults as SettingsFaults: self = .refused(SettingsRefusal(faults))
        case let error as APIError where error.code == .badSettings:
            let lines = error.reason.split(separator: "\n").map(String.init)
            self = .refused(SettingsRefusal(faults: lines))
        case _:
            let reason = (error as? any APIErrorConvertible)?.apiError.reason
            self = .notStored(reason: reason ?? "\(error)")
        }
    }

    var refusal: SettingsRefusal? { if case .refused(let refusal) = self { refusal } else { nil } }

    /// Whether the files have no entry that the cluster lacks.
    var hasStoredSettings: Bool {
        guard case .reviewed(_, let settings, _, let isManaged) = self else { return false }
        return settings.isEmpty || !isManaged
    }

    /// Why a reload with this outcome fails.
    var failure: String? {
        guard case .reviewed(let standing, let settings, _, _) = self else {
            return self.refusal?.description
        }
        return standing.needsOperator && !settings.isEmpty ? self.difference : nil
    }

    /// The entries in which the files differ, and why those do not apply.
    var difference: String? {
        guard case .reviewed(let standing, let settings, let keys, _) = self else { return nil }
        return standing.reason.map { "\(SettingsStatus.list(settings + keys)); \($0)" }
    }
}

/// Makes the problems of one node's files. It has no clock.
struct FileProblems {
    /// A playbook or a rolling update should have reached all nodes after this time.
    static let patience = Duration.seconds(600)

    private let name: NodeName
    private var differsSince: Instant?

    init(of name: NodeName) { self.name = name }

    /// - Parameters:
    ///   - hasFailedReload: a reload of these files has failed.
    ///   - waiting: the changed files that the node leaves to a reload.
    ///   - narrowed: what the commands still give to the lists that the files have narrowed.
    mutating func after(
        _ outcome: ReviewOutcome, hasFailedReload: Bool = false, waiting: String? = nil,
        narrowed: [String] = [], at now: Instant
    ) -> [StatusReason] {
        var problems = self.failure(of: outcome, hasFailedReload: hasFailedReload).asArray
        let differences = [outcome.difference, waiting].compactMap(\.self)
        self.differsSince = differences.isEmpty ? nil : self.differsSince ?? now
        let isLate = self.differsSince.map { now - $0 >= Self.patience } == true
        problems += differences.map {
            StatusReason(
                isLate ? .filesDiffer : .filesIgnored,
                "the files of \(self.name) differ from the cluster's settings, which apply: \($0)",
                remedy: "give all nodes the same files, and reload them; only if the files of "
                    + "\(self.name) are the right ones, run posthouse config submit there")
        }
        return problems
            + narrowed.map {
                StatusReason(
                    .filesIgnored, "\(self.name) has narrowed a list in its files, but \($0)",
                    remedy: "if you meant to remove those entries too, remove them there")
            }
    }

    private func failure(of outcome: ReviewOutcome, hasFailedReload: Bool) -> StatusReason? {
        switch outcome {
        case .lacksVersion: nil
        case .reviewed:
            (hasFailedReload ? outcome.failure : nil).map {
                StatusReason(
                    .reloadRefused,
                    "\(self.name) has refused a reload, since its files differ: \($0)",
                    remedy: "make the edit in the files that apply, or run posthouse config submit "
                        + "on \(self.name)")
            }
        case .refused(let refusal):
            StatusReason(
                .reloadRefused,
                "\(self.name) has refused its settings files, so their changes do not apply: "
                    + refusal.shortened)
        case .notStored(let reason):
            StatusReason(
                .reloadRefused,
                "the changed files of \(self.name) do not apply yet, because they cannot be "
                    + "stored: \(reason)",
                remedy: "remove that cause; \(self.name) keeps trying")
        }
    }
}

struct InputStatus {
    private let node: NodeAccess
    private var reported: [StatusReason] = []

    init(_ node: NodeAccess) { self.node = node }

    /// Logs each problem once, for as long as it holds.
    mutating func report(_ problems: [StatusReason]) {
        guard problems != self.reported else { return }
        self.node.report(symptoms: problems, from: "files")
        for problem in problems where !self.reported.contains(problem) {
            let facts: Logger.Metadata = ["reason": "\(problem.sentence)"]
            if problem.label == .reloadRefused {
                self.node.logger.error("this node's files are not stored", metadata: facts)
            } else {
                self.node.logger.warning(
                    "this node's files differ from the cluster's settings", metadata: facts)
            }
        }
        self.reported = problems
    }

    /// Says what has become of the files, unless the problems say it.
    func log(reload outcome: ReviewOutcome) {
        if let failure = outcome.failure {
            return self.node.logger.error(
                "settings not reloaded: the old ones stay", metadata: ["faults": "\(failure)"])
        }
        guard case .reviewed(let standing, _, _, isManaged: true) = outcome else { return }
        guard let reason = standing.reason else {
            return self.node.logger.notice("this node's files apply")
        }
        self.node.logger.notice(
            "this node's files do not apply yet", metadata: ["reason": "\(reason)"])
    }
}
