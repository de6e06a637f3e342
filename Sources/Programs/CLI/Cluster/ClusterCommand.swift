// ClusterCommand.swift - posthouse cluster: the status as a page, a line and an exit code.
//
// To add a command that changes the cluster, see API/ClusterVerb.

import API
package import ArgumentParser
import Glibc
import Primitives

package struct ClusterCommand: ParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "cluster", abstract: "Show the cluster's status, and change its nodes.",
        subcommands: [ClusterStatusCommand.self, ClusterHealthCommand.self]
            + ClusterVerb.allCases.map(\.command) + [
                ClusterLeaveCommand.self, ClusterRecoverCommand.self, ClusterProblemsCommand.self,
                ClusterAnnotationsCommand.self,
            ])
    package init() {}
}

extension ClusterVerb {
    fileprivate var command: any ParsableCommand.Type {  // `any`: their options differ
        switch self {
        case .drain: ClusterDrainCommand.self
        case .undrain: ClusterUndrainCommand.self
        case .remove: ClusterRemoveCommand.self
        case .transferLeader: ClusterTransferCommand.self
        case .promote: ClusterPromoteCommand.self
        case .demote: ClusterDemoteCommand.self
        case .finalize: ClusterFinalizeCommand.self
        }
    }
}

struct ClusterStatusCommand: ConsoleCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Show health and its reasons, members, queue, rates, alarms.",
        discussion: "Exit code 11 if the cluster has no quorum.")
    @OptionGroup var server: AdminOptions
    @OptionGroup var cells: CellOptions
    @Flag(help: "Show the contacted node's own view; needs no quorum.")
    var local = false
    @Flag(help: "Go on until Ctrl-C, with the rates as curves, and the slowest sites.")
    var watch = false
    @Option(help: "With --watch: the time between two pictures, 200ms to 1h; else 1s.")
    var interval: DurationArgument?

    func validate() throws {
        if self.watch, !self.cells.isEmpty {
            throw ValidationError("--watch shows one cluster; use --server instead of --cell")
        }
        guard let interval = self.interval?.duration else { return }
        guard self.watch else { throw ValidationError("--interval needs --watch") }
        guard StatusWatch.intervals.contains(interval) else {
            throw ValidationError("--interval takes 200ms to 1h")
        }
    }

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        if self.watch {
            var watch = StatusWatch(
                client: try self.server.client(terminal),
                interval: self.interval?.duration ?? .seconds(1), output: self.server.output,
                terminal: terminal)
            try watch.run()
        }
        if !self.cells.isEmpty { return try self.showCells(terminal) }
        // Every node answers with its own view, so --local changes nothing.
        let answer = try self.server.client(terminal).call(API.clusterStatus)
        self.server.show(answer, terminal) { StatusPage($0).text }
        if answer.value.health == .noQuorum { throw CommandFailure(.noQuorum) }
    }

    private func showCells(_ terminal: Terminal) throws(CommandFailure) {
        if self.local { throw CommandFailure(.usage, "--local asks one node; use --server") }
        let status = try CellsStatus(self.cells, self.server.node, terminal)
        self.server.show(Answer<CellsDocument>(status.document.json), terminal) { _ in status.page }
        if let failure = status.failure { throw failure }
        if status.health == .noQuorum { throw CommandFailure(.noQuorum) }
    }
}

struct ClusterHealthCommand: ConsoleCommand {
    static let configuration = CommandConfiguration(
        commandName: "health", abstract: "Print health, reasons and next steps in one line.",
        discussion: "Exit codes: 0 healthy, 10 degraded, 11 no quorum, 69 no node reachable.")
    /// The polling interval for --wait.
    private static let pauseMicroseconds: UInt32 = 200_000
    @OptionGroup var server: AdminOptions
    @OptionGroup var cells: CellOptions
    @Option(help: "Wait up to this long for the cluster to be healthy (such as 60s).")
    var wait: DurationArgument?

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let endsAt = terminal.now() + (self.wait?.duration.inMilliseconds ?? 0)
        if !self.cells.isEmpty { return try self.watchCells(until: endsAt, terminal) }
        let client = try self.server.client(terminal)
        while true {
            let isOver = terminal.now() >= endsAt
            do throws(CommandFailure) {
                let answer = try client.call(API.clusterStatus)
                let end = Self.end(answer.value.health)
                if end == .ok || isOver {
                    self.tell(answer.value, terminal)
                    if end != .ok { throw CommandFailure(end) }
                    return
                }
            } catch {
                if isOver || error.status == .notPermitted { throw error }
            }
            usleep(Self.pauseMicroseconds)
        }
    }

    private func watchCells(until endsAt: Int64, _ terminal: Terminal) throws(CommandFailure) {
        var status = try CellsStatus(self.cells, self.server.node, terminal)
        while status.health != .healthy, status.failure?.status != .notPermitted,
            terminal.now() < endsAt
        {
            usleep(Self.pauseMicroseconds)
            status = try CellsStatus(self.cells, self.server.node, terminal)
        }
        self.server.show(Answer<CellsDocument>(status.document.json), terminal) { _ in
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

    private func tell(_ cluster: ClusterDocument, _ terminal: Terminal) {
        let answer = Answer<HealthDocument>(HealthDocument(cluster).json)
        self.server.show(answer, terminal) { health in
            let why = StatusLine.tail(StatusLine.list(health.reasons))
            let warnings = StatusLine.warnings(health.notes)
            let more =
                warnings.isEmpty
                ? "" : "; " + StatusLine.count(warnings) + StatusLine.tail(warnings)
            return "\(Human.safe(health.status)), can lose \(health.canLose) more\(why)\(more)\n"
        }
    }
}

extension ClusterCommand: CommandWithExamples {
    package static let examples = [
        CommandExample("See whether the relay is healthy.", "cluster status"),
        CommandExample("Follow its traffic.", "cluster status --watch"),
        CommandExample("Take work away from node b, for maintenance.", "cluster drain b"),
        CommandExample("Give node b work again.", "cluster undrain b"),
        CommandExample(
            "In a script, wait until the cluster is healthy.", "cluster health --wait 2m"),
        CommandExample("See what needs you first.", "cluster problems"),
        CommandExample("See what happened in the night.", "cluster annotations --since 12h"),
        CommandExample("Retire node c.", "cluster remove c"),
        CommandExample("On a machine that is being scaled away.", "cluster leave"),
        CommandExample("Make node b the leader.", "cluster transfer-leader b"),
        CommandExample("Let node d vote.", "cluster promote d"),
        CommandExample("Let node d work without a vote.", "cluster demote d"),
        CommandExample("See whether all nodes run the new release.", "cluster finalize --dry-run"),
        CommandExample("See what a recovery from this disk may lose.", "cluster recover --dry-run"),
    ]
}
