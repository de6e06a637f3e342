// ProblemSteps.swift - the next steps for a problem, as commands and as requests.
//
// Rule      a step has a request only if doing it needlessly loses nothing.

import API
import NodeAPI
import Primitives

extension ProblemsDocument.Step {
    private init(_ title: String, _ command: String) {
        self.init()
        (self.title, self.command) = (title, "posthouse \(command)")
    }

    private func posting(_ path: String, _ body: JSON) -> Self {
        var (step, request) = (self, ProblemsDocument.Action())
        (request.path, request.body) = (path, body)
        request.permission = Permission.operateCluster.rawValue
        step.request = request
        return step
    }

    static func all(for problem: ProblemsDocument.Problem) -> [Self] {
        let change = problem.lastChange.map {
            Self("See the last change of the settings", "config diff \($0.version)")
        }
        if problem.kind?.step == .finalize {
            return [Self("See whether the upgrade can be finalized", "cluster finalize --dry-run")]
        }
        if problem.kind?.step == .releaseReports {
            return [
                Self("List the reports", "queue list --state held-report"),
                Self("Send them again", "queue release --state held-report"),
            ]
        }
        guard let subject = problem.subject else { return change.asArray }
        return Self.steps(problem.kind?.step, about: subject) + change.asArray
    }

    private static func steps(
        _ step: ProblemKind.Step?, about subject: ProblemsDocument.Subject
    ) -> [Self] {
        let name = subject.name
        let word = (name.hasPrefix("-") ? "-- " : "") + shellWord(name)
        switch ProblemKind.Subject(rawValue: subject.kind) {
        case .provider, .host:
            guard !name.contains("/") else { return [] }
            let why = Self("See why mail waits", "why \(word)")
            guard step == .resumeProvider else { return [why] }
            let resume = Self("Resume \(providerTitle(name))", "provider resume \(word)")
            return [why, resume.posting("/v1/sites/resume", ["site": .text(name)])]
        case .source:
            return [
                Self("See the source addresses", "source list"),
                Self("Resume \(name)", "source resume \(SourceStates.word(name))"),
            ]
        case .account where step == .resumeAccount:
            return [
                Self("See the account", "account show \(word)"),
                Self("Resume \(name)", "account resume \(word)"),
            ]
        case .account:
            return [
                Self(
                    "See its results by provider",
                    "stats --account \(shellWord(name)) --by provider")
            ]
        case .node where step == .undrain:
            let undrain = Self("Undrain \(name)", "cluster undrain \(word)")
            return [undrain.posting("/v1/cluster/undrain", ["node": .text(name)])]
        case .cluster, .node, .zone, .pool, .webhook, nil: return []
        }
    }
}
