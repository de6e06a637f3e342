// DeployTests.swift - what is shipped beside the program is right.

import Foundation
import TestSupport
import Testing

extension ProcessTests {
    @Suite("Deployment", .timeLimit(.minutes(5))) struct DeployTests {

        /// The unit with a program that exists on this machine.
        private func unit(_ folder: Folder) throws -> String {
            let text = try String(
                contentsOfFile: Repository.path("Deploy/systemd/posthouse.service"), encoding: .utf8
            )
            return try folder.write(
                "posthouse.service",
                text.replacing("/usr/bin/posthouse", with: "/bin/true")
                    .replacing("User=posthouse", with: "User=daemon")
                    .replacing("Group=posthouse", with: "Group=daemon"))
        }

        @Test func `systemd finds nothing wrong with the unit`() throws {
            try need("systemd-analyze", package: "systemd")
            let folder = try Folder()
            let ended = try run("systemd-analyze", ["verify", "--man=no", try self.unit(folder)])
            let complaints = ended.errorText.split(separator: "\n")
                .filter { $0.contains("posthouse.service") }
            #expect(complaints.isEmpty, "\(ended.errorText)")
        }

        /// systemd.service(5): RestartPreventExitStatus does not apply to ExecStartPre.
        @Test func `bad settings end the unit's main process, with the code that stops restarts`()
            throws
        {
            let folder = try Folder()
            let lines = try String(contentsOfFile: try self.unit(folder), encoding: .utf8)
                .split(separator: "\n")
            #expect(!lines.contains { $0.hasPrefix("ExecStartPre=") })
            let file = try folder.write("bad.toml", "[node]\nnam = 1\n")
            let ended = try run(try Relay.binary(), ["serve", "--config", file])
            #expect(lines.contains("RestartPreventExitStatus=\(ended.status ?? 0)"))
            #expect(ended.errorText.contains("node.nam"))
        }

        @Test func `setup refuses a library that is too old, by name`() throws {
            let folder = try Folder()
            _ = try folder.write(
                "libunbound.pc", "Name: unbound\nDescription: old\nVersion: 1.13.1\n")
            let ended = try run(
                Repository.path("Deploy/setup"), [], environment: ["PKG_CONFIG_PATH": folder.path])
            #expect(ended.status == 69)
            #expect(ended.errorText.contains("libunbound 1.13.1"), "\(ended.errorText)")
        }

        @Test func `the unit's exposure stays below 2.0`() throws {
            try need("systemd-analyze", package: "systemd")
            let folder = try Folder()
            let ended = try run(
                "systemd-analyze",
                ["security", "--offline=true", "--threshold=20", try self.unit(folder)])
            #expect(ended.status == 0, "\(ended.outputText.suffix(2000))\(ended.errorText)")
        }

        /// The nodes of the compose file, with paths of this machine.
        @Test func `settings that are made for containers have no faults`() throws {
            let folder = try Folder()
            let script = """
                cd "$1"
                mkdir posthouse.d
                openssl req -x509 -newkey rsa:2048 -noenc -subj /CN=r \\
                    -keyout relay.key -out relay.pem
                openssl rand -hex 32 >join
                sed "s|/secret|$1|; s|/var/lib/posthouse|$1/data|" "$0/posthouse.toml" >own.toml
                for node in a b c; do
                    cp "$0/$node.toml" posthouse.d/node.toml
                    "$2" check config --config own.toml
                done
                """
            let settings = Repository.path("Deploy/compose/settings")
            let ended = try run("sh", ["-ec", script, settings, folder.path, try Relay.binary()])
            #expect(ended.status == 0, "\(ended.errorText)")
        }

        /// Docker itself is not asked: the file is read as YAML, and compared with what it mounts.
        @Test func `the compose file has the nodes and addresses of the HAProxy sample`() throws {
            let script = """
                import sys, yaml
                with open(sys.argv[1]) as f:
                    services = yaml.safe_load(f)["services"]
                for name in sorted(services.keys() - {"secrets"}):
                    service = services[name]
                    print(name, service["networks"]["mail"]["ipv4_address"],
                          service.get("stop_grace_period", "-"), len(service["volumes"]),
                          service.get("sysctls", {}).get("net.ipv4.ip_unprivileged_port_start", "-"))
                """
            let seen = try run(
                "/usr/bin/python3", ["-c", script, Repository.path("Deploy/compose/compose.yaml")])
            #expect(
                seen.outputText
                    == "a 10.0.0.1 2m 4 0\nb 10.0.0.2 2m 4 0\nc 10.0.0.3 2m 4 0\n"
                    + "haproxy 10.0.0.250 - 1 -\n",
                "\(seen.errorText)")
        }

        @Test(arguments: [
            "Deploy/setup", "Deploy/quickstart", "Deploy/release/image", "Tests/run", ".ci/run",
            "Deploy/build", "Deploy/deb/build", "Deploy/kubernetes/generate",
        ])
        func `scripts are executable and bash can read them`(_ path: String) throws {
            #expect(access(Repository.path(path), X_OK) == 0)
            #expect(try run("bash", ["-n", Repository.path(path)]).status == 0)
        }
    }
}
