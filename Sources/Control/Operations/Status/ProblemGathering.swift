// ProblemGathering.swift - gathers the problems of the whole cluster, on any node.
//
// Takes     this node's status; the list of providers; from each peer, what only that peer can see.
// Format    a peer answers with a `ProblemsDocument` as JSON.
// See       ProblemRanking; Docs/Reference/Status.md.

package import API
import Cluster
import MailQueue
import NodeAPI
import Primitives

extension PeerTopic {
    fileprivate static let ownProblems = PeerTopic("problems.own")
}

extension StatusService {
    private static let peerTimeout = Duration.milliseconds(500)

    package func problems() async -> ProblemsDocument {
        async let peers = self.recentPeerProblems.value { (await self.peerProblems(), .zero) }
        var providers = ProviderOverview()
        // A node that has not caught up still has a status, which says so.
        if case .success(let found) = await self.providers.providerOverview() { providers = found }
        let versions = await self.node.peek { queue, _ in queue.settingsVersions }
        let (status, now) = (await self.status(), await self.node.state().now)
        return ProblemRanking(
            status: status, ofPeers: await peers, providers: providers, versions: versions,
            now: await self.node.wallTime(of: now)
        ).document
    }

    func serveProblems() {
        self.node.serve(.ownProblems) { [weak self] _ in
            var document = ProblemsDocument()
            if let status = await self?.status() {
                document.problems = (status.reasons + status.warnings)
                    .filter { $0.label.isSeenByOneNode && $0.node == status.node }.prefix(
                        StatusReason.listMax
                    )
                    .map { ProblemsDocument.Problem($0) }
            }
            return document.json.bytes
        }
    }

    /// For peers that send no vitals, and for all nodes that have trouble with one host. A peer
    /// that does not answer is a problem of the status already.
    private func peerProblems() async -> [ProblemsDocument.Problem] {
        let own = await self.node.state().name
        return await self.node.askMembers(.ownProblems, [], timeout: Self.peerTimeout)
            .flatMap { name, answer -> [ProblemsDocument.Problem] in
                guard name != own, case .success(let bytes) = answer else { return [] }
                do { return ProblemsDocument(reading: try JSON.parse(bytes)).problems } catch {
                    return []
                }
            }
    }
}
