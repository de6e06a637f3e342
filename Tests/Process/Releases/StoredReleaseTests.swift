// StoredReleaseTests.swift - what each release has stored opens whole, also after `finalize`.
//
// See       Tests/EndToEnd/releases/store, which says what is in the data directories.

import Foundation
import Testing

extension ProcessTests {
    @Suite("Data of earlier releases", .timeLimit(.minutes(5))) struct StoredReleaseTests {
        @Test(arguments: Release.all, [false, true])
        func `all mail arrives, and held mail only when it is released`(
            release: Release, finalizes: Bool
        ) throws {
            try need("xz", package: "xz-utils")
            let folder = try Folder()
            let unpacked = try run("tar", ["-C", folder.path, "-xJf", release.stored])
            try #require(unpacked.status == 0, "\(unpacked.errorText)")
            let sink = try Sink()
            var settings = RelaySettings(sinkPort: sink.port)
            settings.expire = "5d"
            settings.delivers = false
            settings.extra = "[suppression]\nenabled = true\n"
            let relay = try Relay(settings, folder: folder)
            if finalizes { #expect(try relay.command("cluster", "finalize").status == 0) }
            relay.kill()
            relay.settings.delivers = true
            try relay.start()
            // Without `finalize`, a cluster raises itself only to the previous release's level.
            let level = finalizes ? Release.newestLevel : Release.previous.level
            #expect(Int(any: try relay.cluster()["feature_level"]) == level)
            if release.level >= 3 {
                #expect(try relay.command("suppress", "list").outputText.contains("gone@one"))
            }
            #expect(try relay.retryUntil(seconds: 30) { (try? relay.queued()) == 2 })
            #expect(!sink.accepted.contains { $0.marker.hasPrefix("held") })
            #expect(try relay.command("queue", "release", "--all", "--yes").status == 0)
            #expect(try relay.retryUntil(seconds: 30) { (try? relay.queued()) == 0 })
            for place in ["checkpoint", "log"] {
                self.expect("small-" + place, lines: 3, to: ["ann@one.example"], at: sink)
                self.expect("held-" + place, lines: 3, to: ["eve@one.example"], at: sink)
                self.expect(
                    "large-" + place, lines: 30_000, to: ["ann@one.example", "bob@two.example"],
                    at: sink)
            }
        }

        private func expect(_ marker: String, lines: Int, to recipients: [String], at sink: Sink) {
            let arrivals = sink.accepted.filter { $0.marker == marker }
            #expect(arrivals.flatMap(\.recipients).sorted() == recipients, "\(marker)")
            let body = "\r\n\r\n" + (1...lines).map { "\($0)\r\n" }.joined()
            let areWhole = arrivals.allSatisfy {
                $0.content.hasSuffix(body) && $0.from == marker + "@sender.example"
            }
            #expect(areWhole, "\(marker)")
        }
    }
}
