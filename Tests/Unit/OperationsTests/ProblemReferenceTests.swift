import Foundation
import NodeAPI
import TestSupport
import Testing

@Suite("The declarations of problems") struct ProblemReferenceTests {
    @Test func `every declaration is listed exactly once`() throws {
        let folder = Repository.url("Sources/Node/NodeAPI/Problems")
        var declared: [String] = []
        for name in try FileManager.default.contentsOfDirectory(atPath: folder.path) {
            let text = try String(contentsOf: folder.appendingPathComponent(name), encoding: .utf8)
            declared += text.matches(of: /= ProblemKind\(\s*"(\w+)"/).map { String($0.output.1) }
        }
        #expect(declared.sorted() == ProblemKind.all.map(\.rawValue).sorted())
        #expect(Set(declared).count == declared.count)
    }

    @Test func `only notes have the severity of a note, and each cause can explain its effect`() {
        for kind in ProblemKind.all {
            #expect((kind.weight == .note) == (kind.severity == .note), "\(kind)")
            #expect(
                kind.causes.allSatisfy { $0.weight.rawValue <= kind.weight.rawValue }, "\(kind)")
        }
    }

    @Test func `the labels of earlier releases are still declared`() {
        let released = """
            account_failing account_missing account_paused account_refused
            account_reported alarm_body_damaged alarm_body_lost alarm_clock alarm_disk
            alarm_garbage_refused alarm_no_copies alarm_quota alarm_removed alarm_session_refused
            alarm_state_differs all_drained apply_stalled auth_failing behind certificate_expired
            certificate_expiring client_refused clock_differs comes_back complaints_uncounted
            content_gives_way copies_lost copies_nodes copies_setting copies_under_way
            copies_unreachable demotion disk_failed disk_slow disk_stalled
            dns_silent dnssec_unavailable draining drop_stuck feature_level
            files_ignored filter_failing host_not_found host_unusable key_expiring leaving
            mail_failing mail_held mail_refused mail_stuck memory_full memory_low memory_too_small
            more network_slow no_bodies no_descriptors no_history no_quorum no_seal_key
            no_settings node_failing node_frozen node_notice node_refusing node_starting
            not_founded oauth_failing pool_missing promotion proxy_failing reads_stalled
            refusals_ignored reload_refused reports_dropped reports_held restart_needed
            scrub_late seal_key_unsaved set_aside
            settings_refused site_alert site_deferring site_failing
            site_paused site_suspended source_blocked stopping transfers_stalled
            voter_refused voter_replaced voter_unreachable warm_up webhook_failing
            worker_unreachable zone_at_risk zone_copies_under_way zone_down
            zone_missing zone_voters_under_way
            """
        let labels = released.split(whereSeparator: \.isWhitespace).map { String($0) }
        #expect(labels.filter { ProblemKind(rawValue: $0) == nil } == [])
    }
}
