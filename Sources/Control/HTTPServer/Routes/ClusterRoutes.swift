// ClusterRoutes.swift - the cluster's status, and changes to its nodes.
//
// Gives     a change's progress. The request is idempotent, so a client polls until it is done.

import API
import Cluster
import Logging
import MailQueue
import Operations
import Primitives

extension RouteList where Node: AdminNode {
    mutating func addCluster() {
        self.add(API.clusterStatus) { call, _ in ClusterDocument(await call.node.status()) }
        for verb in ClusterVerb.allCases {
            self.add(API.changeCluster(verb)) { call, input in
                try await call.change(verb, input.body)
            }
        }
    }
}

extension Call where Node: AdminNode {
    fileprivate func change(
        _ verb: ClusterVerb, _ request: ChangeRequest
    ) async throws -> ChangeDocument {
        var change = try ClusterChange(verb, request)
        if verb == .undrain { try await self.protectRemoval(of: change.node) }
        let message: Logger.Message = "cluster changed by an operator"
        var facts: Logger.Metadata = [
            "verb": "\(verb.rawValue)", "node": "\(change.node ?? "")",
            "forced": "\(change.isForced)",
        ]
        if verb == .remove { change.audit = await self.auditRow(message, facts) }
        let progress = try await self.node.change(
            change, wait: .milliseconds(request.timeoutMilliseconds ?? 0))
        facts["node"] = "\(progress.node)"
        switch (progress.isNews, change.audit) {
        case (false, _): self.changedNothing()
        case (true, nil): await self.audit(message, facts)
        case (true, let row?): await self.audit(message, facts, as: row)
        }
        if request.timeoutMilliseconds != nil, !progress.isDone, !change.isDryRun {
            throw APIError(.notDone, "not done in time, still in progress: \(progress.rest)")
        }
        return ChangeDocument(progress, of: verb)
    }

    /// `undrain` also cancels a removal, which only an admin can have begun.
    private func protectRemoval(of name: NodeName?) async throws {
        guard await self.caller.role?.has(.administer) != true else { return }
        let look = ClusterChange(.undrain, node: name, isDryRun: true)
        guard try await self.node.change(look, wait: .zero).isLeaving else { return }
        throw APIError(.forbidden, "the node is being removed; to cancel that needs the role admin")
    }
}

extension ClusterChange {
    fileprivate init(_ verb: ClusterVerb, _ request: ChangeRequest) throws(APIError) {
        guard !request.forceDead || verb.traits.forces.contains(.forceDead) else {
            throw .invalid("force_dead is valid only with remove")
        }
        guard request.force != true || verb.traits.forces.contains(.force) else {
            throw .invalid("force is valid only with drain and remove")
        }
        guard request.node?.isEmpty != true else { throw .invalid("\"node\" is empty") }
        guard request.node != nil || verb.traits.node != .named else {
            throw .invalid("\"node\" is missing")
        }
        let isForced = verb == .remove ? request.forceDead : request.force == true
        self.init(verb, node: request.node, isForced: isForced, isDryRun: request.isDryRun)
        self.givesUpAssets = verb == .remove && request.force == true
    }
}

extension ChangeDocument {
    init(_ progress: ClusterProgress, of verb: ClusterVerb) {
        self.init()
        self.verb = verb.rawValue
        self.node = progress.node
        self.isDone = progress.isDone
        self.isLeader = progress.isLeader
        self.sessionsIn = progress.sessionsIn
        self.leases = progress.leases
        self.below = progress.below
        self.lost = progress.lost
        self.lostMessages = progress.lostMessages.map(\.text)
        self.canLose = progress.canLose
        if progress.takesClients { self.takesClients = true }
        if !progress.soleAssets.isEmpty { self.soleAssets = progress.soleAssets }
        if verb == .remove { self.staying = progress.staying }
        if verb == .remove, progress.isLeaving { self.isLeaving = true }
        if verb == .finalize {
            self.featureLevel = Int(progress.featureLevel)
            self.lacking = progress.lacking
        }
    }
}

extension ClusterProgress {
    /// The remaining work, for the response after a timeout.
    var rest: String {
        "sessions \(self.sessionsIn), leases \(self.leases), messages with too few copies "
            + "elsewhere \(self.below) (\(self.lost) have no other copy)"
            + (self.takesClients ? ", still takes new clients" : "")
    }
}
