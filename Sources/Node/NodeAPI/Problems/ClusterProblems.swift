// ClusterProblems.swift - the problems of the quorum, the members, the copies and the zones.
//
// See       ProblemKind.swift, which explains a declaration.

extension ProblemKind {
    static let ofCluster: [ProblemKind] = [
        .notFounded,
        .noQuorum,
        .voterUnreachable,
        .voterReplaced,
        .voterRefused,
        .allDrained,
        .copiesUnreachable,
        .copiesSetting,
        .copiesNodes,
        .copiesUnderWay,
        .copiesLost,
        .noCopies,
        .quota,
        .queueShort,
        .zoneVotersUnderWay,
        .zoneCopiesUnderWay,
        .zoneDown,
        .zoneAtRisk,
        .zoneMissing,
        .workerUnreachable,
        .draining,
        .stopping,
        .leaving,
        .promotion,
        .demotion,
        .featureLevel,
        .more,
    ]

    package static let notFounded = ProblemKind(
        "not_founded", .reason, .critical, about: .node, traits: [.ranksFirst],
        meaning: "The node does not belong to a cluster yet.",
        remedy: "start all nodes of cluster.seeds, with the same list of seeds")

    package static let noQuorum = ProblemKind(
        "no_quorum", .reason, .critical, about: .cluster, traits: [.ranksFirst],
        meaning: """
            The cluster has no leader that a majority of the voters supports. See [Without a \
            quorum](../Guides/Backup.md#without-a-quorum). While a majority is reachable and \
            elects a leader, the severity is only `warning`.
            """,
        remedy: """
            start the voters that are down; if most disks are lost: `posthouse help cluster \
            recover`
            """)

    package static let voterUnreachable = ProblemKind(
        "voter_unreachable", .reason, about: .node,
        meaning: "A voter is down.",
        remedy: """
            start NODE, or make it reachable; if it is permanently lost: `posthouse cluster remove \
            NODE`
            """)

    package static let voterReplaced = ProblemKind(
        "voter_replaced", .reason, about: .node, traits: [.passes],
        meaning: "A voter has come back with a new disk, and does not vote yet.",
        remedy: "wait: the node votes again when it has caught up")

    package static let voterRefused = ProblemKind(
        "voter_refused", .reason, .critical, about: .node,
        meaning: """
            The data directory of a voter was rolled back or copied, so it cannot be trusted. \
            See [A broken node](../Guides/HighAvailability.md#a-broken-node).
            """,
        remedy: """
            stop NODE; start it again with an empty data directory; if it is a clone of a node \
            that still exists, also give it a new name, or it replaces that node
            """)

    package static let allDrained = ProblemKind(
        "all_drained", .reason, .critical, about: .cluster, traits: [.affectsFlow, .refusesMail],
        step: .undrain,
        meaning: "All reachable nodes are drained, so no node delivers mail.",
        remedy: "`posthouse cluster undrain NODE`")

    package static let copiesUnreachable = ProblemKind(
        "copies_unreachable", .reason, about: .cluster, causes: [.voterUnreachable],
        meaning: """
            Some copies of messages are on unreachable nodes. A message that has no reachable \
            copy waits until one of those nodes comes back.
            """,
        remedy: "start the nodes that have the copies")

    package static let copiesSetting = ProblemKind(
        "copies_setting", .reason, about: .cluster,
        meaning: """
            `cluster.copies` is so low that the copies tolerate fewer node failures than the \
            quorum does.
            """,
        remedy: "raise cluster.copies")

    package static let copiesNodes = ProblemKind(
        "copies_nodes", .reason, about: .cluster,
        meaning: "Fewer nodes accept copies than `cluster.copies` requires.",
        remedy: "start more nodes, or free disk space where it is low")

    package static let copiesUnderWay = ProblemKind(
        "copies_under_way", .reason, about: .cluster, traits: [.passes],
        meaning: "The cluster is still creating missing copies of some messages.",
        remedy: "wait; if the problem persists, check posthouse_body_repairs_total and the logs")

    package static let copiesLost = ProblemKind(
        "copies_lost", .reason, .critical, about: .cluster,
        meaning: """
            Some messages have no copy left. These messages fail after a minute, and Posthouse \
            notifies their senders.
            """,
        remedy: "look up the queue ids in the leader's log, and ask the senders to send that mail "
            + "again")

    package static let noCopies = ProblemKind(
        "alarm_no_copies", .reason, .critical, about: .node,
        traits: [.affectsFlow, .refusesMail],
        meaning: "Too few nodes accept copies, so the node rejects new mail.",
        remedy: "start nodes that are down, or free space on disks that are low")

    package static let quota = ProblemKind(
        "alarm_quota", .reason, .critical, about: .cluster,
        traits: [.affectsFlow, .refusesMail, .dependsOnSettings],
        meaning: "The queue has reached its limit, so new mail is rejected.",
        remedy: """
            inspect the queue (`posthouse queue list`), or raise relay.max_queued_messages and \
            relay.max_queued_bytes and reload
            """)

    package static let queueShort = ProblemKind(
        "queue_short", .warning, about: .cluster, traits: [.refinesCause],
        causes: [.quota, .memoryFull, .disk],
        meaning: """
            The queue's memory, one of its limits or a disk is nearly used up, so new mail of [the \
            largest owners](Capacity.md#who-gives-way) is rejected. The warning lists those owners.
            """,
        remedy: "see which mail waits (`posthouse queue summary`), and fix what delays that mail")

    package static let zoneVotersUnderWay = ProblemKind(
        "zone_voters_under_way", .reason, about: .cluster, traits: [.passes],
        meaning: """
            The cluster is distributing the voters over the \
            [zones](../Guides/Zones.md).
            """,
        remedy: "wait: a worker gets a vote once it has caught up")

    package static let zoneCopiesUnderWay = ProblemKind(
        "zone_copies_under_way", .reason, about: .cluster, traits: [.passes],
        meaning: """
            The cluster is distributing the copies of queued mail over the \
            [zones](../Guides/Zones.md).
            """,
        remedy: "wait; if the number does not fall, check the logs")

    package static let zoneDown = ProblemKind(
        "zone_down", .reason, .critical, about: .zone,
        traits: [.ranksFirst, .onlyInProblemList],
        meaning: """
            All nodes of a zone are unreachable. This problem replaces the separate problems \
            that report each of those nodes as unreachable.
            """,
        remedy: "start the zone's nodes, or repair its network; until then take no other node down")

    package static let zoneAtRisk = ProblemKind(
        "zone_at_risk", .note, about: .cluster,
        meaning: """
            The cluster does not tolerate the loss of a \
            [zone](../Guides/Zones.md). Either too few voters, \
            copies or nodes are outside that zone, or a key or the addresses of an IP pool exist \
            only in that zone.
            """,
        remedy: "add nodes in two more zones")

    package static let zoneMissing = ProblemKind(
        "zone_missing", .note, about: .cluster,
        meaning: "Some nodes have a zone, and others do not.",
        remedy: "set node.zone on the nodes without a zone, and restart one node at a time")

    package static let workerUnreachable = ProblemKind(
        "worker_unreachable", .note, about: .node,
        meaning: "A worker is down.",
        remedy: "start NODE; if it is permanently lost: `posthouse cluster remove NODE`")

    package static let draining = ProblemKind(
        "draining", .note, about: .node, step: .undrain,
        meaning: """
            A node is [drained](../Guides/HighAvailability.md), so it starts no deliveries or \
            sessions.
            """,
        remedy: "after the maintenance: `posthouse cluster undrain NODE`")

    package static let stopping = ProblemKind(
        "stopping", .note, about: .node,
        meaning: "A node is stopping.",
        remedy: "start the node again after it has exited")

    package static let leaving = ProblemKind(
        "leaving", .note, about: .node,
        meaning: "A node is being removed from the cluster.",
        remedy: "wait; to cancel: `posthouse cluster undrain NODE`")

    package static let promotion = ProblemKind(
        "promotion", .note, about: .node,
        meaning: "A worker is being promoted to a voter.",
        remedy: "wait: the node is promoted once it is reachable and has caught up")

    package static let demotion = ProblemKind(
        "demotion", .note, about: .node,
        meaning: "A voter is being demoted to a worker.",
        remedy: "wait")

    package static let featureLevel = ProblemKind(
        "feature_level", .note, about: .cluster, step: .finalize,
        meaning: "An [upgrade](../Guides/Upgrades.md) has not been finalized.",
        remedy: "if no rollback is needed: `posthouse cluster finalize`")

    package static let more = ProblemKind(
        "more", .note, about: .cluster,
        meaning: """
            A list has reached its limit. This entry counts the problems that are left out, \
            which are the least severe ones.
            """,
        remedy: "fix the listed problems first")
}
