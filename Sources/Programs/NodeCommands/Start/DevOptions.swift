// DevOptions.swift - the data directory and the settings of `posthouse dev`.
//
// Order     the mark is written into an empty directory before anything else, and stays. So `dev`
//           never opens a real queue without a key, and `serve` never sends what `dev` has caught.
// See       Docs/Internals/Access.md#posthouse-dev.

package import ArgumentParser
import CLI
package import CommandIO
import Glibc
import Primitives
import Settings

package struct DevOptions: ParsableArguments {
    private static let mark = "posthouse-dev"

    @Option(help: ArgumentHelp("Where to accept mail by SMTP.", valueName: "address"))
    var smtp = "127.0.0.1:1025"
    @Option(help: ArgumentHelp("The console, the API, and Amazon SES's API.", valueName: "address"))
    var http = "127.0.0.1:8025"
    @Option(
        help: ArgumentHelp(
            "Keep the mail in this folder; else it is removed at the end.", valueName: "folder"))
    package var data: String?

    package init() {}

    package static func refuseOwnData(_ data: String) throws(CommandFailure) {
        guard SetupFiles.exists("\(data)/\(Self.mark)") else { return }
        throw CommandFailure(
            .configuration,
            "\(data) has the test mail of posthouse dev, which must not be sent; give the relay "
                + "another data directory")
    }

    /// Makes the data directory, with the settings in it, and returns its path.
    package func prepare(_ terminal: Terminal) throws(CommandFailure) -> String {
        let smtpPort = try DevPort(self.smtp, of: "--smtp")
        let httpPort = try DevPort(self.http, of: "--http")
        guard smtpPort.endpoint != httpPort.endpoint || smtpPort.endpoint.port == 0 else {
            throw CommandFailure(.usage, "--smtp and --http need different ports")
        }
        let smtp = try smtpPort.reserve()
        let http = try httpPort.reserve()[0]
        let temporary = terminal.variable("TMPDIR") ?? "/tmp"
        let name = "\(Self.mark).\(String(UInt64.random(in: 0...UInt64.max), radix: 36))"
        let data = try SetupFiles.absolute(self.data ?? "\(temporary)/\(name)")
        if !SetupFiles.exists(data) { try SetupFiles.makeFolder(data, mode: 0o700) }
        if !SetupFiles.exists("\(data)/\(Self.mark)") {
            guard try SetupFiles.list(data).allSatisfy([".", "..", "lost+found"].contains) else {
                throw CommandFailure(
                    .configuration,
                    "\(data) has files that are not from posthouse dev, such as the queue of "
                        + "posthouse serve; give --data a new or empty folder")
            }
            try SetupFiles.write("\(data)/\(Self.mark)", "", mode: 0o600)
        }
        let lock = try DataDirectory(own: data).lock()
        defer { close(lock) }
        let file = SetupFiles.settings(inData: data)
        // Further files there would be settings too.
        if SetupFiles.exists(file) { try SetupFiles.removeTree(SetupFiles.parent(of: file)) }
        try SetupFiles.makeFolder(SetupFiles.parent(of: file), mode: 0o700)
        try SetupFiles.makeFolder(data + "/drop", mode: 0o3777)
        try SetupFiles.write(file, Self.settings(data, smtp: smtp, http: http), mode: 0o600)
        return data
    }

    private static func settings(_ data: String, smtp: [Endpoint], http: Endpoint) -> String {
        """
        # posthouse dev writes this anew at each start. Do not edit it.
        [node]
        name = "dev"
        hostname = "posthouse.localhost"
        \(Settings.line("data", data))
        loops = 1
        log = "warning"

        \(smtp.map { "[[listener]]\naddress = \"\($0)\"\n" }.joined())
        [admin]
        listen = "\(http)"

        [relay]
        auth_accept_any = true
        \(Settings.line("drop_folder", data + "/drop"))

        [delivery]
        tls = "may"

        [[route]]
        # A local name that a route has stays as the client wrote it.
        domains = ["localhost", "localhost.localdomain", "*.localhost", "*"]
        via = "discard"

        [dkim]
        \(Settings.line("keys", data + "/dkim/{domain}/{selector}.pem"))
        check_dns = false

        [history]
        subjects = true
        keep_content = "7d"

        [account_webhooks]
        allow = ["127.0.0.0/8", "::1/128", "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"]

        """
    }
}
