import Foundation
import Testing

@Suite("Certificates, as check config sees them")
struct CertificateCheckTests {
    private let folder = Folder()

    /// What is warned of a certificate of 90 days that openssl has made now.
    private func warnings(name: String, daysLater: Int) throws -> [String] {
        let process = Process()
        process.executableURL = URL(fileURLWithPath: "/usr/bin/openssl")
        process.arguments = [
            "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
            "-days",
            "90", "-subj", "/CN=\(name)", "-addext", "subjectAltName=DNS:\(name)", "-keyout",
            "\(self.folder.path)/k.pem", "-out", "\(self.folder.path)/c.pem",
        ]
        process.standardError = Pipe()
        try process.run()
        process.waitUntilExit()
        #expect(process.terminationStatus == 0)
        let settings = self.folder.write(
            "f.toml",
            """
            [node]
            name = "a"
            hostname = "relay.shop.test"
            [delivery]
            postmaster = "ops@shop.test"
            [[listener]]
            address = "127.0.0.1:25"
            tls = "starttls"
            certificate = "\(self.folder.path)/c.pem"
            key = "\(self.folder.path)/k.pem"
            """)
        let outcome = run("check", "config", "--config", settings, now: .later(days: daysLater))
        #expect(outcome.status == 0)
        return outcome.messages
    }

    @Test func `an end that is near, and one that is past`() throws {
        #expect(try self.warnings(name: "mx.shop.test", daysLater: 75) == [])
        let near = try self.warnings(name: "mx.shop.test", daysLater: 77)
        #expect(near.count == 1 && near[0].contains(": warning: listener 127.0.0.1:25: "))
        #expect(near[0].contains("c.pem expires on "))
        let past = try self.warnings(name: "mx.shop.test", daysLater: 91)
        #expect(past.count == 1 && past[0].contains("c.pem expired on "))
    }

    @Test func `a route's certificate whose key is another's is a fault`() throws {
        _ = try self.warnings(name: "one.test", daysLater: 0)
        let files = FileManager.default
        try files.moveItem(
            atPath: "\(self.folder.path)/k.pem", toPath: "\(self.folder.path)/old.pem")
        _ = try self.warnings(name: "two.test", daysLater: 0)
        for (key, isGood) in [("k.pem", true), ("old.pem", false)] {
            let settings = self.folder.write(
                "r.toml",
                """
                [node]
                name = "a"
                hostname = "relay.shop.test"
                [[listener]]
                address = "127.0.0.1:25"
                [[route]]
                domains = ["a.test"]
                via = "smtp://127.0.0.1:2525"
                certificate = "\(self.folder.path)/c.pem"
                key = "\(self.folder.path)/\(key)"
                """)
            let outcome = run("check", "config", "--config", settings, now: .later(days: 0))
            #expect((outcome.status == 0) == isGood)
            #expect(
                outcome.messages.contains { $0.contains("old.pem does not belong to") } != isGood)
        }
    }

    @Test func `names of other domains`() throws {
        let found = try self.warnings(name: "debian", daysLater: 0)
        #expect(found.count == 1 && found[0].contains("is for debian, not for relay.shop.test"))
    }

    @Test func `what other nodes would refuse is told: another name, another authority`() throws {
        let other = Folder()
        for folder in [self.folder.path, other.path] {
            #expect(run("ca", "init", folder, now: .real).status == 0)
            #expect(
                run("ca", "issue", folder, "--node", "a", "--address", "127.0.0.1", now: .real)
                    .status == 0)
        }
        for (node, ca, status, part) in [
            ("a", self.folder.path, Int32(0), ""),
            ("b", self.folder.path, 78, "this node is \"b\""),
            ("a", other.path, 0, "is not of the authority"),
        ] {
            let settings = self.folder.write(
                "n.toml",
                """
                [node]
                name = "\(node)"
                hostname = "relay.shop.test"
                data = "\(self.folder.path)/data"
                [delivery]
                postmaster = "ops@shop.test"
                [[listener]]
                address = "127.0.0.1:25"
                [cluster]
                name = "test"
                listen = "127.0.0.1:7650"
                seeds = ["\(node)@127.0.0.1:7650", "x@127.0.0.2:7650", "y@127.0.0.3:7650"]
                ca = "\(ca)/ca.pem"
                certificate = "\(self.folder.path)/a.pem"
                key = "\(self.folder.path)/a.key"
                """)
            let outcome = run("check", "config", "--config", settings, now: .real)
            let said = outcome.messages.joined(separator: "\n")
            #expect(outcome.status == status, "\(said)")
            #expect(part.isEmpty ? !said.contains("cluster:") : said.contains(part), "\(said)")
        }
    }
}
