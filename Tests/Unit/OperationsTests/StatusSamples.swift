// StatusSamples.swift - builds the reports of a `ClusterStatus` for tests.

import API
import NodeAPI
import Primitives

@testable import Cluster
@testable import Operations

extension NodeReport {
    init(_ name: NodeName, isVoter: Bool = true, _ change: (inout NodeReport) -> Void = { _ in }) {
        self.init(document: ClusterDocument.Node(), state: .ready, vitals: NodeVitals())
        self.document.name = name
        self.document.role = isVoter ? "voter" : "worker"
        self.vitals?.phase = .ready
        self.vote = isVoter ? .reached : nil
        change(&self)
    }
}

extension ClusterStatus {
    /// The first voter answers.
    init(voters: [NodeName]) {
        self.init(document: ClusterDocument())
        self.document.node = voters[0]
        self.document.queue = ClusterDocument.Queue()
        self.nodes = voters.map { NodeReport($0) }
        self.document.local.voters = voters.count
        self.document.local.votersReachable = voters.count
    }

    mutating func set(_ vote: NodeReport.Vote, at place: Int) {
        self.nodes[place].vote = vote
        self.nodes[place].state = vote == .absent || vote == .refused ? .unreachable : .ready
        self.document.local.votersReachable = self.nodes.count { $0.vote == .reached }
    }

    /// Has the problems that follow from the reports alone, in the order of the rules.
    var judged: ClusterStatus {
        var status = self
        status.problems = self.addingSymptoms(to: self.problems + self.memberProblems)
        return status
    }
}
