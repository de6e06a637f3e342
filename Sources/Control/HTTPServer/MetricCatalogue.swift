// MetricCatalogue.swift - every metric once: name, kind, labels, meaning, when to alert.
//
// `Docs/Reference/Metrics.md` is printed from it; a test finds metrics in the sources that are not
// here.

import Cluster

package enum MetricCatalogue {
    package struct Entry: Sendable {
        package var name: String
        var kind: MetricKind
        var labels: String
        package var meaning: String
        var alert: String
    }

    package static func entry(_ name: String) -> Entry? { self.byName[name] }

    private static let byName = Dictionary(uniqueKeysWithValues: all.map { ($0.name, $0) })

    private static func entry(
        _ name: String, _ kind: MetricKind, _ meaning: String, labels: String = "",
        alert: String = ""
    ) -> Entry {
        Entry(
            name: "posthouse_\(name)", kind: kind, labels: labels, meaning: meaning, alert: alert)
    }

    package static let all: [Entry] = mail + node + storage + history + groups

    private static let groups: [Entry] = [
        entry(
            "site_blocks", .gauge, "Source addresses and sender domains that a provider blocks.",
            labels: "site: a built-in one, a [[provider]], or other", alert: "> 0"),
        entry(
            "site_recipient_rate", .gauge,
            "Recipients per second in the whole cluster, over the last one to two minutes.",
            labels:
                "site: the 50 busiest named ones, or other; "
                + "result: delivered, deferred, failed",
            alert: "more than half deferred for 30 min"),
        entry(
            "site_delivery_seconds", .gauge,
            "Mean time from acceptance to delivery, over the last one to two minutes. Waiting mail "
                + "counts with its time so far.",
            labels: "site: the 50 busiest named ones"),
        entry(
            "accounts", .gauge, "Accounts that the cluster keeps.",
            labels: "state: active, paused"),
        entry(
            "account_recipient_rate", .gauge,
            "Recipients per second in the whole cluster, over the last one to two minutes.",
            labels: "account: the 10 busiest, or (other); "
                + "result: accepted, delivered, deferred, failed"),
        entry(
            "account_messages", .gauge, "Queued messages that count towards an account's quota.",
            labels: "account: the 10 with the most"),
        entry(
            "account_quota_used_ratio", .gauge,
            "Fraction of an account's quota in use. Bulk mail is refused from 0.9, all at 1.",
            labels: "account: the 10 highest, from 0.1 on", alert: "> 0.8"),
        entry(
            "account_bad_mailbox_ratio", .gauge,
            "Share of bad mailboxes of an account that is near an automatic pause.",
            labels: "account: the 10 highest"),
        entry(
            "account_complaint_ratio", .gauge,
            "Share of complaints of an account that is near an automatic pause.",
            labels: "account: the 10 highest"),
        entry(
            "account_paused_by_brake", .gauge, "1 while an account is paused automatically.",
            labels: "account: the 10 that it paused last", alert: "present"),
        entry("zone_info", .gauge, "Always 1; absent if this node has no zone.", labels: "zone"),
        entry(
            "zone_nodes", .gauge, "Nodes of a zone, as this node sees them.",
            labels: "zone; state: reachable, unreachable",
            alert: "none reachable for 2 min, on the leader"),
    ]

    private static let history: [Entry] = [
        entry("history_bytes", .gauge, "Disk space of this node's history."),
        entry(
            "history_gaps", .gauge, "Ranges of the log whose events this node lacks.",
            alert: "> 0 for 15 min"),
        entry(
            "history_errors_total", .counter, "Files of the history that failed or were damaged.",
            alert: "any increase"),
        entry(
            "webhook_events_total", .counter, "Events that an endpoint confirmed to this node.",
            labels: "webhook"),
        entry(
            "webhook_failures_total", .counter, "Requests that an endpoint did not confirm.",
            labels: "webhook"),
        entry(
            "webhook_lag_seconds", .gauge,
            "Age of the oldest event that an endpoint has not confirmed; 0 except on the leader.",
            labels: "webhook", alert: "> 15 min"),
        entry(
            "account_webhook_events_total", .counter,
            "Events that the endpoints of accounts confirmed to this node."),
        entry(
            "account_webhook_failures_total", .counter,
            "Requests that the endpoints of accounts did not confirm."),
        entry(
            "account_webhooks_failing", .gauge,
            "Webhooks of accounts whose last request has failed; 0 except on the leader."),
        entry(
            "account_webhooks_stalled_seconds", .gauge,
            "How long the leader has been unable to read the events for accounts' webhooks.",
            alert: "> 15 min"),
    ]

    private static let mail: [Entry] = [
        entry(
            "accepted_total", .counter, "Messages that this node accepted with 250.",
            alert: "no increase for an hour when traffic is expected"),
        entry("accepted_bytes_total", .counter, "Bytes of the messages that this node accepted."),
        entry(
            "replies_total", .counter, "Replies to clients by their first digit.",
            labels: "class: 2, 3, 4, 5", alert: "class 4 above 10 % for 15 min"),
        entry(
            "refusals_total", .counter,
            "Replies of 4xx and 5xx that this node got from next hops.",
            labels: "class: see `posthouse provider test`",
            alert: "any increase of reputation_block"),
        entry(
            "connections_total", .counter, "Connections from clients.", labels: "direction: in"),
        entry(
            "auth_failures_total", .counter, "AUTH commands that failed.",
            alert: "> 1/s for 15 min: somebody is guessing passwords"),
        entry(
            "filter_results_total", .counter,
            "What each filter did. Refusals of connections and recipients count too.",
            labels: "filter; result: passed, refused, discarded, quarantined, failed",
            alert: "any increase of failed"),
        entry(
            "tls_failures_total", .counter, "TLS handshakes with clients that failed.",
            labels: "direction: in"),
        entry(
            "smtp_probes_total", .counter,
            "Health checks: connections with a PROXY LOCAL header, or closed without SMTP.",
            labels: "kind: local, silent"),
        entry(
            "proxy_refused_total", .counter,
            "Connections closed because they had no valid, trusted PROXY header.",
            labels: "reason: untrusted, missing, malformed, too_long, version, command, family, "
                + "checksum, timeout, cut_off, too_many, stopping",
            alert: "any increase: the load balancer is misconfigured, or a client bypasses it"),
        entry("api_connections", .gauge, "Open connections to `api.listen`."),
        entry(
            "api_requests_total", .counter, "Requests that were answered on `api.listen`.",
            labels: "result: ok, unauthorized, refused, unavailable"),
        entry(
            "api_connections_cut_total", .counter,
            "Connections to `api.listen` that the node refused or ended.",
            labels: "reason: proxy, full, replaced, slow"),
        entry("delivered_total", .counter, "Recipients that the next hop accepted."),
        entry(
            "deferred_total", .counter, "Recipients deferred for a later attempt.",
            alert: "more than 30 % of all attempts for 15 min"),
        entry("dkim_signatures_total", .counter, "DKIM signatures that this node has made."),
        entry(
            "failed_total", .counter, "Recipients that failed permanently.",
            alert: "more than 5 % of all final results for 15 min"),
        entry(
            "incoming_reports_total", .counter,
            "Bounces, complaints and other mail that came to the addresses of `[feedback]`.",
            labels: "result: bounced, complained, repeated, kept, other, deferred"),
        entry(
            "possible_duplicates_total", .counter,
            "Recipients in the whole cluster that may have received a message twice. Each node "
                + "counts from the log entries it has applied since it started. Take the maximum "
                + "over the nodes, not the sum.",
            labels: "cause: takeover, reply, final_dot",
            alert: "any increase, unless a node crashed or was stopped while waiting for a slow "
                + "host"),
        entry(
            "reply_seconds", .histogram, "Time from the last byte of a message to its reply.",
            alert: "p99 > 1 s for 10 min"),
        entry(
            "set_aside", .gauge, "1 while this node fails where others succeed, for some mail.",
            labels: "symptom: dns, missing_domain, connection, tls, sign_in, refused, transfer"),
        entry(
            "delivery_connections", .gauge, "Connections to other hosts that are open now."),
        entry(
            "sessions", .gauge, "SMTP sessions of clients that are open now.",
            labels: "direction: in",
            alert: "near relay.max_sessions"),
    ]

    private static let node: [Entry] = [
        entry(
            "mail_flow", .gauge, "1 for the present answer to whether mail flows, else 0.",
            labels: "state: flowing, idle, impaired, stopped", alert: "impaired or stopped"),
        entry(
            "node_symptom", .gauge, "1 for each reason or warning that names a node.",
            labels: "member: that node; kind: the label in the status"),
        entry(
            "account_problem", .gauge, "1 while an account's mail is refused or does not arrive.",
            labels: "account: its name; kind: account_refused, account_failing"),
        entry(
            "certificate_not_after_seconds", .gauge,
            "Expiry time of a certificate in use, in seconds since 1970.",
            labels: "use: smtp, api, admin, cluster, ca, client_ca, route, acme; "
                + "file: its path, or the first name for acme",
            alert: "less than 14 days from now"),
        entry(
            "peer_links", .gauge, "Usable connections to other nodes.",
            labels: "link: control, bulk", alert: "below the number of the other nodes for 1 min"),
        entry(
            "peer_bytes_total", .counter, "Bytes to and from other nodes, without TLS overhead.",
            labels: "link: control, bulk; direction: in, out"),
        entry(
            "peer_refusals_total", .counter,
            "Connections with other nodes that were refused or closed; see "
                + "Docs/Internals/Formats.md#peers.",
            labels: "cause: "
                + LinkRefusal.Cause.allCases.map(\.rawValue).joined(separator: ", "),
            alert: "any increase: an unknown peer, a copied disk, or an expired certificate"),
        entry(
            "state_differences_total", .counter,
            "Times another node's state differed from this node's at the same log index.",
            alert: "any increase: see the log for what to do"),
        entry(
            "peer_errors_total", .counter,
            "Messages from other nodes that were dropped because they violate the peer protocol.",
            labels: "cause: malformed, agreement, not_yours, no_snapshot, shares",
            alert: "any increase: incompatible versions, or a bug in Posthouse"),
        entry(
            "founding_refusals_total", .counter,
            "Bootstrap or join requests from other nodes that this node refused.",
            labels: "cause: other_cluster, other_incarnation, other_seeds, peers_disagree"),
        entry(
            "peer_skipped_frames_total", .counter,
            "Frames from other nodes that were skipped because another release has sent them."),
        entry(
            "queue_messages", .gauge, "Deliveries in the queue of the whole cluster.",
            labels: "state: due, leased, deferred, held, scheduled",
            alert: "due > 1,000 and growing for 10 min"),
        entry(
            "site_messages", .gauge, "Deliveries that wait for a provider, without held ones.",
            labels: "site: a built-in one, a [[provider]], or other", alert: "growing for 30 min"),
        entry(
            "site_pauses", .gauge,
            "Source addresses and sender domains that a provider has paused.",
            labels: "site: as above", alert: "> 0 for 15 min: run `posthouse why`"),
        entry(
            "site_connections_allowed", .gauge,
            "Connections that the cluster may open to a provider now, from all source addresses.",
            labels: "site: as above, without other"),
        entry(
            "site_rate_allowed", .gauge,
            "Messages per second that the cluster may send to a "
                + "provider now; 0: paused, or no limit.",
            labels: "site: as above, without other"),
        entry(
            "queue_quota_used_ratio", .gauge,
            "Fraction of relay.max_queued_messages or relay.max_queued_bytes in use, whichever is "
                + "higher. From 0.91, the largest owners are refused.", alert: "> 0.8"),
        entry(
            "queue_memory_used_ratio", .gauge,
            "Fraction of the smallest node's memory budget that the queue and the tables need. "
                + "From 0.91, the largest owners are refused.", alert: "> 0.8"),
        entry("kept_messages", .gauge, "Messages whose content the cluster keeps."),
        entry(
            "kept_lacking_copies", .gauge,
            "Those of which this node's last count found fewer than `cluster.copies` copies."),
        entry(
            "kept_bytes", .gauge, "The size of kept content, as `history.content_size` counts it."),
        entry(
            "memory_limit_bytes", .gauge,
            "This node's memory: node.memory, else its cgroup's limit, else the machine's."),
        entry(
            "idempotency_keys_used_ratio", .gauge,
            "Fraction of admin.max_idempotency_keys in use. At 1, requests with a new key get 503.",
            alert: "> 0.8"),
        entry(
            "healthy", .gauge, "1 if this node's `cluster status` says healthy, else 0.",
            alert: "0 for 10 min"),
        entry(
            "bottleneck", .gauge, "1 for what limits the cluster's rate, else 0.",
            labels: "cause: nothing, leader, cpu, thread, disk, connections, accounts, "
                + "addresses, providers"
        ),
        entry(
            "nodes_wanted_ratio", .gauge,
            "Nodes that the load needs, divided by the present ones. Above 1, more would help."),
        entry("zones", .gauge, "Zones that the cluster's nodes are in; 0 without `node.zone`."),
        entry(
            "can_lose_zone", .gauge,
            "1 if the cluster now tolerates the loss of any one zone, else 0.",
            alert: "0 for 15 min, with three zones or more"),
        entry(
            "messages_in_one_zone", .gauge, "Queued messages whose copies are all in one zone.",
            alert: "> 0 for 15 min, with two zones or more"),
        entry(
            "settings_version", .gauge,
            "The version of the cluster's settings that this node runs with; 0 if none."),
        entry(
            "settings_outdated", .gauge,
            "1 if this node does not run with the cluster's newest settings, else 0.",
            alert: "1 for 5 min"),
        entry(
            "warnings", .gauge,
            "Warnings in this node's `cluster status`: the nodes work, but mail or events wait.",
            labels: "kind: a note's label, such as site_paused or pool_missing",
            alert: "> 0 for 15 min"),
        entry("ready", .gauge, "1 if `/readyz` answers 200, else 0.", alert: "0 on all nodes"),
        entry(
            "queue_oldest_seconds", .gauge, "Age of the oldest message in the queue, held or not.",
            alert: "more than 2 days"),
        entry(
            "held_reports", .gauge,
            "Failure reports that are held because they reached neither sender nor postmaster.",
            alert: "> 0 for 15 min"),
        entry(
            "held_reports_dropped", .gauge,
            "Held reports that the cluster has dropped at their limit.", alert: "any increase"),
        entry("suppressed_addresses", .gauge, "Addresses on the suppression list."),
        entry(
            "unclean_starts", .gauge,
            "Starts of this node in the last 15 minutes that did not follow an orderly stop.",
            alert: "2 or more: read the node's log"),
        entry(
            "start_time_seconds", .gauge, "When this process became ready, in Unix time.",
            alert: "four or more changes in 15 min"),
        entry("leases", .gauge, "Deliveries that this node may attempt now."),
        entry(
            "leader", .gauge, "1 on the node that leads the cluster, else 0.",
            alert: "the maximum over all nodes is 0 for 1 min"),
        entry("term", .gauge, "The current Raft term.", alert: "four or more changes in 15 min"),
        entry(
            "commit_lag", .gauge, "Log entries that are written but not yet applied.",
            alert: "> 10,000 for 5 min"),
        entry(
            "follower_lag_seconds", .histogram,
            "Time from an append on this leader until a follower confirms its sync; sampled.",
            alert: "p99 > 1 s for 5 min"),
        entry("commit_seconds", .histogram, "Time from proposing a command to its result."),
        entry("build_info", .gauge, "Always 1.", labels: "version"),
        entry(
            "metrics_dropped", .gauge, "Series that are omitted because of a series limit.",
            alert: "> 0"),
    ]

    private static let storage: [Entry] = [
        entry(
            "journal_sync_seconds", .histogram, "Duration of a journal sync; mail waits for it.",
            alert: "p99 > 100 ms for 10 min"),
        entry(
            "disk_free_ratio", .gauge, "Free fraction of the data directory's file system.",
            alert: "< 0.1"),
        entry(
            "body_repairs_total", .counter, "Bodies copied again because a copy was lost.",
            alert: "any increase without the loss of a disk"),
        entry(
            "body_copies_lost_total", .counter,
            "Body copies on this node that are damaged or missing; other nodes still have a copy.",
            alert: "any increase"),
        entry(
            "body_fetch_failures_total", .counter,
            "Failed attempts to fetch a body from another node.",
            labels: "cause: absent, damaged, link, refused, silent, stopping, too_many",
            alert: "damaged: any increase"),
        entry(
            "bodies_lost_total", .counter,
            "Messages that failed because their only copy was damaged or missing.",
            alert: "any increase"),
    ]

    /// `Docs/Reference/Metrics.md`.
    package static var reference: String {
        var lines = [
            "# Metrics", "",
            "Generated from `Sources/Control/HTTPServer/MetricCatalogue.swift`; do not edit.", "",
            "`GET /metrics` on `admin.listen` answers with Prometheus text. Durations are "
                + "histograms in seconds. Addresses never appear in labels. The node also exports "
                + "`process_cpu_seconds_total`, `process_resident_memory_bytes`, "
                + "`process_open_fds` and `process_threads`.", "",
            "| name | kind | labels | meaning | alert when |", "|---|---|---|---|---|",
        ]
        for entry in self.all.sorted(by: { $0.name < $1.name }) {
            lines.append(
                "| `\(entry.name)` | \(entry.kind.rawValue) | \(entry.labels) | \(entry.meaning) "
                    + "| \(entry.alert) |")
        }
        return lines.joined(separator: "\n") + "\n"
    }
}
