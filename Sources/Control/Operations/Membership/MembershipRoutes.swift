// MembershipRoutes.swift - changes to the cluster's nodes.
//
// Gives     a change's progress. The request is idempotent, so a client polls until it is done.

import API
package import Cluster
package import HTTPServer
import Logging
import Primitives

/// What these routes need of `MembershipService`. They take `any`, so that tests need no node.
package protocol MembershipServing: AnyObject, Sendable {
    func change(_ change: ClusterChange, wait: Duration) async throws -> ClusterProgress
}

extension RouteList<any MembershipServing> {
    package static var membership: Self {
        var routes = Self()

        for verb in ClusterVerb.allCases {
            routes.add(API.changeCluster(verb)) { service, call, input in
                try await service.change(call, verb, input.body)
            }
        }
        return routes
    }
}

extension MembershipServing {
    fileprivate func change(
        _ call: Call, _ verb: ClusterVerb, _ request: ChangeRequest
    ) async throws -> ChangeDocument {
        var change = try ClusterChange(verb, request)
        if verb == .undrain { try await self.protectRemoval(call, of: change.node) }
        let message: Logger.Message = "cluster changed by an operator"
        var facts: Logger.Metadata = [
            "verb": "\(verb.rawValue)", "node": "\(change.node ?? "")",
            "forced": "\(change.isForced)",
        ]
        if verb == .remove { change.audit = await call.auditRow(message, facts) }
        let progress = try await self.change(
            change, wait: .milliseconds(request.timeoutMilliseconds ?? 0))
        facts["node"] = "\(progress.node)"
        switch (progress.isNews, change.audit) {
        case (false, _): call.changedNothing()
        case (true, nil): await call.audit(message, facts)
        case (true, let row?): await call.audit(message, facts, as: row)
        }
        if request.timeoutMilliseconds != nil, !progress.isDone, !change.isDryRun {
            throw APIError(.notDone, "not done in time, still in progress: \(progress.rest)")
        }
        return ChangeDocument(progress, of: verb)
    }

    /// `undrain` also cancels a removal, which only an admin can have begun.
    private func protectRemoval(_ call: Call, of name: NodeName?) async throws {
        guard await call.caller.role?.has(.administer) != true else { return }
        let look = ClusterChange(.undrain, node: name, isDryRun: true)
        guard try await self.change(look, wait: .zero).isLeaving else { return }
        throw APIError(.forbidden, "the node is being removed; to cancel that needs the role admin")
    }
}

extension ClusterChange {
    fileprivate init(_ verb: ClusterVerb, _ request: ChangeRequest) throws(APIError) {
        guard !request.forceDead || verb.traits.forces.contains(.forceDead) else {
            throw .invalid("force_dead is valid only with remove")
        }
        guard !request.force || verb.traits.forces.contains(.force) else {
            throw .invalid("force is valid only with drain and remove")
        }
        guard request.node?.isEmpty != true else { throw .invalid("\"node\" is empty") }
        guard request.node != nil || verb.traits.node != .named else {
            throw .invalid("\"node\" is missing")
        }
        let isForced = verb == .remove ? request.forceDead : request.force
        self.init(verb, node: request.node, isForced: isForced, isDryRun: request.isDryRun)
        self.givesUpAssets = verb == .remove && request.force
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
        self.stop = progress.stop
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
