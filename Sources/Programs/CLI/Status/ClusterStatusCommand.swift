// ClusterStatusCommand.swift - posthouse cluster status and health: a page, a line, an exit code.

import API
package import ArgumentParser
package import CommandIO
import Glibc
import Primitives

package struct ClusterStatusCommand: CLICommand {
    enum Form: String, ExpressibleByArgument, CaseIterable { case table, wide, json }

    package static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Show the relay's health, problems, nodes and queue.",
        discussion: "The exit code is 11 if the cluster has no quorum.")
    @OptionGroup var node: AdminAddress
    @Option(
        name: [.short, .customLong("output")],
        help: "The output format. `wide` adds the term, the log indexes and the leases.")
    var output = Form.table
    @OptionGroup var cells: CellOptions
    @Flag(help: "Show the contacted node's own view, which does not require a quorum.")
    var local = false
    @Flag(help: "The same as `-o wide`.")
    var verbose = false
    @Flag(help: "Refresh the status until Ctrl-C, with rate graphs and the slowest providers.")
    var watch = false
    @Option(help: "The refresh interval for --watch, from 200ms to 1h. Defaults to 1s.")
    var interval: DurationArgument?

    package init() {}

    package func validate() throws {
        if self.watch, !self.cells.isEmpty {
            throw ValidationError("--watch shows one cluster; use --server instead of --cell")
        }
        guard let interval = self.interval?.duration else { return }
        guard self.watch else { throw ValidationError("--interval needs --watch") }
        guard StatusWatch.intervals.contains(interval) else {
            throw ValidationError("--interval takes 200ms to 1h")
        }
    }

    package func perform(_ terminal: Terminal) throws(CommandFailure) {
        let api = APISession(self.node, output: self.output == .json ? .json : .table, terminal)
        let isWide = self.output == .wide || self.verbose
        if self.watch {
            var watch = StatusWatch(
                client: try api.client,
                interval: self.interval?.duration ?? .seconds(1), output: api.output,
                terminal: api.terminal)
            watch.isWide = isWide
            try watch.run()
        }
        if !self.cells.isEmpty { return try self.showCells(api) }
        // Every node answers with its own view, so --local changes nothing.
        let answer = try api.callAndShow(API.clusterStatus) {
            StatusPage($0, isWide: isWide).text
        }
        try api.client.login?.learnNodes(of: answer)
        if answer.health == .noQuorum { throw CommandFailure(.noQuorum) }
    }

    private func showCells(_ api: APISession) throws(CommandFailure) {
        if self.local { throw CommandFailure(.usage, "--local queries one node; use --server") }
        let status = try CellsStatus(self.cells, self.node, api.terminal)
        api.show(document: status.document) { _ in status.page }
        if let failure = status.failure { throw failure }
        if status.health == .noQuorum { throw CommandFailure(.noQuorum) }
    }
}

package struct ClusterHealthCommand: APICommand {
    package static let configuration = CommandConfiguration(
        commandName: "health",
        abstract: "Print the cluster's health on one line, and report it in the exit code.",
        discussion: """
            Exit codes: 0 healthy, 10 degraded, 11 no quorum, 69 no node reachable. With \
            --without, the exit code is 0 if that node may be stopped now, and 10 if it may not.
            """)
    /// The polling interval for --wait.
    private static let pauseMicroseconds: UInt32 = 200_000
    @OptionGroup package var server: AdminOptions
    @OptionGroup var cells: CellOptions
    @Option(help: "Wait up to this long for exit code 0 (such as 60s).")
    var wait: DurationArgument?
    @Option(
        help: ArgumentHelp(
            "Check whether this node can be stopped safely. Use \".\" for the contacted node.",
            valueName: "node"))
    var without: String?

    package init() {}

    package func validate() throws {
        if self.without != nil, !self.cells.isEmpty {
            throw ValidationError("--without queries one cluster; use --server instead of --cell")
        }
    }

    package func perform(_ api: APISession) throws(CommandFailure) {
        let endsAt = api.terminal.now() + (self.wait?.duration.inMilliseconds ?? 0)
        if let without { return try StopQuestion(node: without).ask(until: endsAt, api) }
        if !self.cells.isEmpty { return try self.watchCells(until: endsAt, api) }
        let client = try api.client
        while true {
            let isOver = api.terminal.now() >= endsAt
            do throws(CommandFailure) {
                let answer = try client.call(API.clusterStatus)
                let end = Self.end(answer.value.health)
                if end == .ok || isOver {
                    self.tell(answer.value, api)
                    if end != .ok { throw CommandFailure(end) }
                    return
                }
            } catch {
                if isOver || error.status == .notPermitted { throw error }
            }
            usleep(Self.pauseMicroseconds)
        }
    }

    private func watchCells(until endsAt: Int64, _ api: APISession) throws(CommandFailure) {
        var status = try CellsStatus(self.cells, self.server.node, api.terminal)
        while status.health != .healthy, status.failure?.status != .notPermitted,
            api.terminal.now() < endsAt
        {
            usleep(Self.pauseMicroseconds)
            status = try CellsStatus(self.cells, self.server.node, api.terminal)
        }
        api.show(document: status.document) { _ in
            status.headline + StatusLine.tail(status.reasons) + "\n"
        }
        if let failure = status.failure { throw failure }
        if status.health != .healthy { throw CommandFailure(Self.end(status.health)) }
    }

    private static func end(_ health: ClusterHealth?) -> ExitStatus {
        switch health {
        case .healthy: .ok
        case .noQuorum: .noQuorum
        case .degraded, nil: .degraded
        }
    }

    private func tell(_ cluster: ClusterDocument, _ api: APISession) {
        api.show(document: HealthDocument(cluster)) { health in
            let why = StatusLine.tail(StatusLine.list(health.reasons))
            let warnings = StatusLine.warnings(health.notes)
            let outage = health.hasQuorum ? StatusLine.outage(health.flow) : nil
            let late = StatusLine.hasLateMail(health.notes) ? "mail late" : nil
            let head = "\(Human.safe(health.status)), can lose \(health.canLose) more\(why)"
            // The line quotes one problem, and a warning only if it names nothing graver.
            let quoted =
                why.isEmpty && outage == nil && late == nil ? Array(warnings.prefix(1)) : []
            let count = StatusLine.count(warnings) + StatusLine.tail(quoted)
            var parts = [head, outage ?? late, warnings.isEmpty ? nil : count]
            if !why.isEmpty || !warnings.isEmpty { parts.append("see posthouse cluster status") }
            return parts.compactMap(\.self).joined(separator: "; ") + "\n"
        }
    }
}

/// The help also lists this command at the top level, as `posthouse status`.
extension ClusterStatusCommand: CommandWithExamples {
    package static let examples = [CommandExample("Check whether the relay is healthy.", "status")]
}
