// NodeProblems.swift - the problems of one node's process, disk, memory, clock and data.
//
// See       ProblemKind.swift, which explains a declaration.

extension ProblemKind {
    static let ofNode: [ProblemKind] = [
        .nodeStarting,
        .nodeRefusing,
        .disk,
        .memoryFull,
        .memoryLow,
        .memoryTooSmall,
        .rowsShort,
        .clock,
        .clockDiffers,
        .diskStalled,
        .diskSlow,
        .readsStalled,
        .nodeFrozen,
        .noDescriptors,
        .transfersStalled,
        .networkSlow,
        .applyStalled,
        .checkpointStalled,
        .crashLoop,
        .linksFlapping,
        .stallsRepeatedly,
        .leaderMissed,
        .leaderGaps,
        .nodeStarved,
        .leaderDistant,
        .removed,
        .bodyDamaged,
        .bodyLost,
        .sessionRefused,
        .stateDiffers,
        .garbageRefused,
        .diskFailed,
        .diskSlower,
        .peerSlower,
        .contentGivesWay,
        .historyGivesWay,
        .sessionsShort,
        .intakeShort,
        .connectionsShort,
        .scrubLate,
        .noBodies,
        .behind,
        .noHistory,
        .nodeNotice,
    ]

    package static let nodeStarting = ProblemKind(
        "node_starting", .reason, about: .node, traits: [.passes],
        meaning: "The node that you queried has not yet loaded the queue or opened its listeners.",
        remedy: "wait until the node has started: `posthouse cluster health --wait 5m`")

    package static let nodeRefusing = ProblemKind(
        "node_refusing", .reason, about: .node,
        meaning: """
            A node [defers all new mail](NodeFaults.md#a-node-that-stalls) because of a fault of \
            its own, while another node accepts mail.
            """,
        remedy: "check the node's filters and its log; the node recovers automatically")

    package static let disk = ProblemKind(
        "alarm_disk", .reason, .critical, about: .node, traits: [.refusesMail],
        meaning: "A node's disk is almost full, so the node rejects new mail.",
        remedy: "free or add space on the file system of node.data; the alarm clears automatically")

    package static let memoryFull = ProblemKind(
        "memory_full", .reason, .critical, about: .node, traits: [.affectsFlow, .refusesMail],
        meaning: """
            The queue has filled the [memory](Capacity.md#memory) of the node with the least \
            memory, so the cluster rejects new mail.
            """,
        remedy: "give NODE more memory, or reduce the queue")

    package static let memoryLow = ProblemKind(
        "memory_low", .warning, about: .node, traits: [.needsAttention],
        meaning: """
            The queue has filled 80 % of the [memory](Capacity.md#memory) that it may use on the \
            node with the least memory.
            """,
        remedy: "give NODE more memory, or reduce the queue")

    package static let rowsShort = ProblemKind(
        "rows_short", .warning, about: .node,
        meaning: """
            The [room for table rows](Capacity.md#table-rows) is almost used up, so the largest \
            owners cannot add idempotency keys, suppression entries or other rows.
            """,
        remedy: "give NODE more memory, or remove rows of the largest owner")

    package static let memoryTooSmall = ProblemKind(
        "memory_too_small", .warning, about: .node,
        meaning: "A new node has too little [memory](Capacity.md#memory) to join the cluster.",
        remedy: """
            give NODE as much memory as the members have (node.memory, or the container's \
            limit); or wait, since it joins once the queue is short enough
            """)

    package static let clock = ProblemKind(
        "alarm_clock", .reason, about: .node,
        causes: [.clockDiffers],
        meaning: "The nodes' [clocks](../Guides/HighAvailability.md#clocks) disagree.",
        remedy: "set the clocks of all nodes (chrony or ntp); the alarm clears automatically")

    package static let clockDiffers = ProblemKind(
        "clock_differs", .reason, about: .node,
        meaning: """
            One node's [clock](../Guides/HighAvailability.md#clocks) is wrong. The node uses the \
            time of the majority of the voters instead.
            """,
        remedy: "set the node's clock, and check its time service (chronyc tracking)")

    private static let remedyForHangingDisk =
        "check the node's volume and the kernel's log; the node recovers automatically"

    package static let diskStalled = ProblemKind(
        "disk_stalled", .reason, about: .node,
        meaning: """
            A node [has stalled](NodeFaults.md#a-node-that-stalls), because writes to its disk \
            hang.
            """,
        remedy: Self.remedyForHangingDisk)

    package static let diskSlow = ProblemKind(
        "disk_slow", .reason, about: .node,
        meaning: """
            A node's disk syncs [far more slowly](NodeFaults.md#a-node-that-stalls) than the \
            disks of the other nodes.
            """,
        remedy: """
            check the limits of the node's volume and what else uses the volume (iostat -x); the \
            node recovers automatically
            """)

    package static let readsStalled = ProblemKind(
        "reads_stalled", .reason, about: .node,
        meaning: """
            A node [has stalled](NodeFaults.md#a-node-that-stalls), because reads from its disk \
            hang.
            """,
        remedy: Self.remedyForHangingDisk)

    package static let nodeFrozen = ProblemKind(
        "node_frozen", .reason, about: .node,
        meaning: "A node's process [freezes repeatedly](NodeFaults.md#a-node-that-stalls).",
        remedy: """
            check the node's machine for swapping, CPU limits and stolen time (vmstat 1); the node \
            recovers automatically
            """)

    package static let noDescriptors = ProblemKind(
        "no_descriptors", .reason, about: .node,
        meaning: """
            A node [has stalled](NodeFaults.md#a-node-that-stalls), because it has no free file \
            descriptors.
            """,
        remedy: """
            raise the node's limit (LimitNOFILE) or the system's (fs.file-max); the node recovers \
            automatically
            """)

    package static let transfersStalled = ProblemKind(
        "transfers_stalled", .reason, about: .node,
        meaning: """
            A node reaches its peers, but message bodies [do not get \
            through](NodeFaults.md#a-node-that-stalls).
            """,
        remedy:
            "check whether the node's network loses large packets; the node recovers automatically")

    package static let networkSlow = ProblemKind(
        "network_slow", .reason, about: .node,
        meaning: "A node's network is [very slow](NodeFaults.md#a-node-that-stalls).",
        remedy: """
            check the node's network speed, and what else uses the network (ss -ti); the node \
            recovers automatically
            """)

    package static let applyStalled = ProblemKind(
        "apply_stalled", .reason, about: .node,
        meaning: """
            A node is behind the other nodes, and [applies no log \
            entries](NodeFaults.md#a-node-that-stalls).
            """,
        remedy: """
            check the node's link to the leader, unless it is receiving a snapshot; the node \
            recovers automatically
            """)

    package static let checkpointStalled = ProblemKind(
        "checkpoint_stalled", .reason, about: .node,
        meaning: """
            A node [has stalled](NodeFaults.md#a-node-that-stalls), because writing its \
            checkpoint hangs.
            """,
        remedy: Self.remedyForHangingDisk)

    package static let crashLoop = ProblemKind(
        "crash_loop", .warning, .critical, about: .node, traits: [.summarizesPast],
        meaning: """
            A node has [repeatedly](NodeFaults.md#faults-that-come-and-go) started \
            without an orderly stop.
            """,
        remedy: """
            read the log of NODE, and look for out-of-memory kills in the kernel's log; to take \
            the node out of service: `posthouse cluster drain NODE`
            """)

    package static let linksFlapping = ProblemKind(
        "links_flapping", .warning, about: .node, traits: [.needsAttention],
        causes: [.stallsRepeatedly],
        meaning: """
            A node has [repeatedly](NodeFaults.md#faults-that-come-and-go) lost links to \
            nodes that kept running.
            """,
        remedy: "check the network of NODE, and any firewall between the nodes")

    package static let stallsRepeatedly = ProblemKind(
        "stalls_repeatedly", .warning, about: .node,
        meaning: "A node has stalled [repeatedly](NodeFaults.md#faults-that-come-and-go).",
        remedy: "read the log of NODE, which shows the cause of each stall")

    package static let leaderMissed = ProblemKind(
        "leader_missed", .warning, about: .node,
        causes: [.linksFlapping, .stallsRepeatedly],
        meaning: """
            A node was [recently](NodeFaults.md#faults-that-come-and-go) without a leader \
            for some time, while the other nodes had one.
            """,
        remedy: "check the network and the load of NODE")

    package static let leaderGaps = ProblemKind(
        "leader_gaps", .note, about: .cluster,
        meaning: """
            The cluster was [recently](NodeFaults.md#faults-that-come-and-go) without a \
            leader for some time.
            """,
        remedy: "unless you know the cause, look for lost links and restarts in the voters' logs")

    package static let nodeStarved = ProblemKind(
        "node_starved", .warning, about: .node,
        meaning: """
            A node [waits much longer for CPU time](NodeFaults.md#a-slow-node) than most other \
            nodes. The entry remains as a note for 15 minutes.
            """,
        remedy: "check the CPU limit of NODE, and what else runs on its machine (vmstat 1)")

    package static let leaderDistant = ProblemKind(
        "leader_distant", .warning, about: .node,
        meaning: """
            The leader is [far from the other voters](NodeFaults.md#a-slow-node). The entry \
            remains as a note for 15 minutes.
            """,
        remedy: "check the network of NODE, unless the node is meant to be far away")

    package static let removed = ProblemKind(
        "alarm_removed", .reason, about: .node,
        meaning: "This node was removed from the cluster.",
        remedy: "stop the node; with an empty data directory it can join again")

    package static let bodyDamaged = ProblemKind(
        "alarm_body_damaged", .reason, about: .node,
        meaning: "A copy of a message on a node's disk is damaged.",
        remedy: "the message is copied again from another node; check the disk for errors")

    package static let bodyLost = ProblemKind(
        "alarm_body_lost", .reason, .critical, about: .node,
        meaning: "The last copy of a message is lost.",
        remedy: "check the disks, and look up the message's queue id in the log of NODE")

    package static let sessionRefused = ProblemKind(
        "alarm_session_refused", .reason, .critical, about: .node,
        causes: [.voterRefused],
        meaning: """
            A node has found that its own data directory was rolled back or copied. See [A \
            broken node](../Guides/HighAvailability.md#a-broken-node).
            """,
        remedy: """
            stop the node; start it again with an empty data directory; if it is a clone of a node \
            that still exists, also give it a new name, or it replaces that node
            """)

    package static let stateDiffers = ProblemKind(
        "alarm_state_differs", .reason, .critical, about: .node,
        meaning: """
            Two nodes have different states at the same log entry. See [A broken \
            node](../Guides/HighAvailability.md#a-broken-node).
            """,
        remedy: """
            stop the node that differs from the majority, keep its data directory, start it with \
            an empty one, and report the bug
            """)

    package static let garbageRefused = ProblemKind(
        "alarm_garbage_refused", .reason, .critical, about: .node,
        meaning: """
            The node was about to delete message bodies that are still needed, and a safety \
            check prevented the deletion.
            """,
        remedy: "keep the node's data directory, and report this bug in Posthouse")

    package static let diskFailed = ProblemKind(
        "disk_failed", .warning, about: .node,
        meaning: """
            A node has exited because it could not use its disk. See [A broken \
            node](../Guides/HighAvailability.md#a-broken-node).
            """,
        remedy: "repair or replace the disk of NODE, and start the node again")

    package static let diskSlower = ProblemKind(
        "disk_slower", .warning, about: .node,
        meaning: """
            A node's disk is [several times slower](NodeFaults.md#a-slow-node) than the disks of \
            most other nodes. The node's own clients wait longer for each message.
            """,
        remedy: "check the limits of the volume of NODE, and what else uses the volume (iostat -x)")

    package static let peerSlower = ProblemKind(
        "peer_slower", .note, about: .node,
        meaning: """
            A node confirms copies [several times more slowly](NodeFaults.md#a-slow-node) than \
            another node, for example because it is far away.
            """,
        remedy: "check the network and the load of NODE, unless the node is meant to be far away")

    package static let contentGivesWay = ProblemKind(
        "content_gives_way", .warning, about: .node,
        meaning: """
            Posthouse is deleting [kept content](../Guides/KeptContent.md) early, to leave \
            disk space or memory for queued mail.
            """,
        remedy: "give NODE more disk space or memory, or lower history.content_size")

    package static let historyGivesWay = ProblemKind(
        "history_gives_way", .note, about: .node,
        meaning: """
            The history has reached `history.size`, or its disk is short of space. The largest \
            senders lose their oldest events before `history.keep` has passed.
            """,
        remedy: "allow a larger history with `posthouse config set history.size SIZE`, or give "
            + "NODE more disk space")

    package static let sessionsShort = ProblemKind(
        "sessions_short", .warning, about: .node,
        meaning: """
            Nearly all of `relay.max_sessions` are in use, so the clients with the most SMTP \
            sessions get no further ones.
            """,
        remedy: "allow more sessions with `posthouse config set relay.max_sessions NUMBER`, or "
            + "lower relay.max_sessions_per_address")

    package static let intakeShort = ProblemKind(
        "intake_short", .warning, about: .node,
        meaning: """
            In the last minute, a node has rejected requests of \
            [the largest owners](Capacity.md#who-gives-way), because its HTTP connections or its \
            memory for messages in progress were nearly used up.
            """,
        remedy: "have the largest owner send fewer requests at once, or give NODE more memory; to "
            + "stop a faulty client: `posthouse key revoke KEY`")

    package static let connectionsShort = ProblemKind(
        "connections_short", .warning, about: .node,
        meaning: """
            For 5 seconds, a node has used nearly all of `delivery.connections`, or has had nearly \
            twice as many deliveries in progress. Further mail of \
            [the largest owners](Capacity.md#who-gives-way) waits.
            """,
        remedy: "see where the mail waits with `posthouse queue summary`, or allow more "
            + "connections with `posthouse config set delivery.connections NUMBER`")

    package static let scrubLate = ProblemKind(
        "scrub_late", .warning, about: .node,
        meaning: """
            A node has not [removed deleted text from its \
            disk](../Guides/PersonalData.md#when-text-leaves-the-disks) within \
            `history.scrub_within`, or does not have enough disk space to do so.
            """,
        remedy: "give NODE more disk space; if it has enough, raise history.scrub_within")

    package static let noBodies = ProblemKind(
        "no_bodies", .note, about: .node, causes: [.disk],
        meaning: "A node is low on disk space, and accepts no copies of messages.",
        remedy: "free or add space on the file system of node.data")

    package static let behind = ProblemKind(
        "behind", .note, about: .node,
        causes: [.applyStalled, .diskStalled, .diskSlow, .networkSlow],
        meaning: "A node is more than 10,000 entries behind in the replicated log.",
        remedy: "wait; if the lag grows, check that node's disk, CPU and network")

    package static let noHistory = ProblemKind(
        "no_history", .note, about: .node, causes: [.disk],
        meaning: """
            A node's disk has no space for the [history](Search.md#how-long-events-are-kept).
            """,
        remedy: "free disk space under node.data")

    package static let nodeNotice = ProblemKind(
        "node_notice", .note, about: .node,
        meaning: """
            A node that runs a later release reports a condition that this release does not \
            know. The text of the note describes the condition. If that node handles no mail, \
            the entry is shown as a reason instead of a note.
            """,
        remedy: "follow the advice that the node gives")
}
