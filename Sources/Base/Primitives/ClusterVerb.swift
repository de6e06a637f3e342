// ClusterVerb.swift - what operators do to the cluster: `posthouse cluster VERB`, and the last part
// of the path `/v1/cluster/VERB`.
//
// To add a verb, add a case here. The compiler then asks for its traits (API), its
// implementation (NodeChanges) and its command (ClusterChangeCommand, listed in ClusterCommand).

package enum ClusterVerb: String, Hashable, Sendable, CaseIterable {
    /// No new leases, no new sessions, no leadership; until `undrain`.
    case drain
    /// Cancels a drain or a pending removal.
    case undrain
    /// Removes the node once other nodes hold its copies.
    case remove
    case transferLeader = "transfer-leader"
    case promote, demote
    /// The end of an upgrade: the log goes to the newest feature level.
    case finalize
}
