// DoctorCommand.swift - posthouse doctor: all checks of all nodes, as one list.

import API
import ArgumentParser
import CLI
import CommandIO
import Primitives
import Settings
import SettingsFiles

struct DoctorCommand: APICommand, CommandWithExamples {
    private typealias Check = DoctorDocument.Check

    static let configuration = CommandConfiguration(
        commandName: "doctor", abstract: "Check the installation, and suggest fixes.",
        discussion: """
            Checks the settings, outbound connectivity, reverse DNS, SPF, DKIM, DMARC, \
            certificates and clocks on all nodes, and whether the seal key has been exported. A \
            smart host is tested with a sender and a recipient, but no mail is sent. The exit code \
            is 10 if a check fails or gets no answer, and while the mail flow is impaired or \
            stopped. Warnings, such as a customer's unverified domain, do not affect the exit \
            code.
            """)
    static let examples = [CommandExample("List the remaining setup steps.", "doctor")]

    @OptionGroup var server: AdminOptions
    @Option(help: "The settings file of this machine's node.")
    var config: String?
    @Option(help: "Check only the domains of this account.") var account: String?

    func perform(_ api: APISession) throws(CommandFailure) {
        var client = try self.server.node.client(api.terminal, config: self.config)
        client.silenceMax = .seconds(300)
        api.terminal.draw?("checking; a host that does not answer can take two minutes\n")
        let answer: Answer<DoctorDocument>
        var query = DoctorQuery()
        query.account = self.account
        do {
            answer = try client.call(API.doctor, query: query)
        } catch {
            let file = self.config ?? api.terminal.settingsFile
            guard [.noNodeReachable, .configuration].contains(error.status), client.local != nil,
                SetupFiles.exists(file), !client.runsRelease(before: Version.previous)
            else { throw error }
            answer = Answer(Self.withoutNode(file, api.terminal).json)
        }
        api.show(answer, text: Self.text)
        if !answer.value.passes { throw CommandFailure(.degraded) }
    }

    /// The settings may be the reason why it does not run.
    private static func withoutNode(_ file: String, _ terminal: Terminal) -> DoctorDocument {
        let start =
            file == SetupFiles.systemSettings
            ? "systemctl start posthouse" : "posthouse serve --config \(file)"
        var checks = [
            Check(
                .error, "status",
                "this machine's node does not answer, so most checks were skipped",
                remedy: "run \(start)")
        ]
        do {
            let (node, access) = try NodeSettings.forCheck(file, terminal)
            let now = terminal.wallTime
            let denied =
                access.faults.map { Check(.error, "settings", $0.what, remedy: $0.remedy) }
                + access.warnings.map { Check(.warning, "settings", $0.what, remedy: $0.remedy) }
            checks += denied
            checks += ConfigCheck(node.settings, now: now).checks(node.settings)
                .filter { denied.isEmpty || $0.check != "settings" || $0.remedy != nil }
        } catch {
            let remedy = "to list them, run posthouse check config --config \(shellWord(file))"
            checks.append(Check(.error, "settings", "\(file) has errors", remedy: remedy))
        }
        return DoctorDocument(checks: checks)
    }

    static func text(_ document: DoctorDocument) -> String {
        func padded(_ text: String, _ width: Int) -> String {
            text + String(repeating: " ", count: max(1, width - text.count))
        }
        var lines: [String] = []
        for check in document.checks {
            let nodes = check.nodes.isEmpty ? "" : " (on \(check.nodes.joined(separator: ", ")))"
            let text = check.text + nodes + (check.account.map { " (account \($0))" } ?? "")
            lines.append(padded(check.level, 9) + padded(check.check, 13) + text)
            if let remedy = check.remedy { lines.append(padded("", 22) + "-> " + remedy) }
            if let record = check.publish { lines.append(padded("", 25) + record) }
        }
        let failures = document.checks.count(where: \.fails)
        let warnings = document.checks.count { $0.level == DoctorDocument.Level.warning.rawValue }
        lines += ["", "\(failures) failed, \(warnings) \(Human.plural(warnings, "warning"))"]
        return Human.lines(lines)
    }
}
