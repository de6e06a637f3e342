// Electorate.swift - the names of the cluster's members and voters, for the services.

import MailQueue
package import Primitives
import QueueModel
import Raft
import Replication
import Storage

/// Each list is sorted.
package struct Electorate: Equatable, Sendable {
    package let members: [NodeName]
    package let voters: [NodeName]
    /// The members that ran the previous release when this node last heard them.
    package let oldMembers: [NodeName]
    /// The members that this node has not heard, if the feature level allows the previous release.
    package let unheard: [NodeName]
}

extension NodeAccess {
    package func electorate() async -> Electorate {
        await self.onLoop { node in
            let machine = node.context.machine
            let founders = node.record?.members ?? []
            let name = { (disk: Incarnation) in
                disk == machine.id
                    ? node.identity.node
                    : node.directory.name(of: disk) ?? machine.name(of: disk, founders)
            }
            let voters = Set(machine.configuration.allVoters.map(name))
            let readiness = node.levelReadiness
            let lacking = readiness.isNewest ? [] : readiness.lacking
            return Electorate(
                members: voters.union(machine.configuration.learners.map(name)).sorted(),
                voters: voters.sorted(), oldMembers: lacking.filter { $0.level != nil }.map(\.name),
                unheard: lacking.filter { $0.level == nil }.map(\.name))
        }
    }
}
