// ClusterChangeCommand.swift - posthouse cluster drain, undrain, remove, transfer-leader, promote,
// demote.
//
// Takes     a node's name; any node is asked, the cluster does it.
// Gives     progress on standard error, the end on standard output.
// Ends      0 done; 66 no such node; 75 refused, or not done in time (it goes on); 11 no quorum.
// Asks      again every 200 ms; the request is idempotent.

import API
package import ArgumentParser
import CommandIO
import Glibc
package import Primitives

/// Requests one change and polls until it is done.
struct ChangePoller {
    /// The polling interval.
    private static let pauseMicroseconds: UInt32 = 200_000
    /// A node that was just started answers within this.
    private static let startMilliseconds: Int64 = 10_000

    var verb: ClusterVerb
    var timeout: Duration
    var request = ChangeRequest()

    init(_ verb: ClusterVerb, node: String?) {
        self.verb = verb
        self.timeout = verb.traits.defaultTimeout
        self.request.node = node
    }

    func ask(_ client: AdminClient) throws(CommandFailure) -> Answer<ChangeDocument> {
        try client.call(API.changeCluster(self.verb), body: self.request)
    }

    /// Changes nothing, and says what it would cost.
    func preview(_ client: AdminClient) throws(CommandFailure) -> Answer<ChangeDocument> {
        var run = self
        run.request.isDryRun = true
        return try run.ask(client)
    }

    /// Gets the first response. Retries while the node may be starting, so that a script can run
    /// this right after starting it, and after a slow commit. A refusal is not retried.
    private func firstAnswer(
        _ client: AdminClient, _ terminal: Terminal
    ) throws(CommandFailure) -> Answer<ChangeDocument> {
        let startTimeout = min(self.timeout.inMilliseconds, Self.startMilliseconds)
        let end = terminal.now() + startTimeout
        while true {
            do throws(CommandFailure) {
                return try self.ask(client)
            } catch {
                guard error.isBrief, terminal.now() < end else { throw error }
            }
            usleep(Self.pauseMicroseconds)
        }
    }

    /// Returns the last answer, which says `done`.
    func perform(
        _ client: AdminClient, _ terminal: Terminal
    ) throws(CommandFailure) -> Answer<ChangeDocument> {
        let end = terminal.now() + self.timeout.inMilliseconds
        var answer = try self.firstAnswer(client, terminal)
        // If the cluster chose the node, keep asking about that same node.
        var run = self
        run.request.node = answer.value.node ?? self.request.node
        var said = ""
        var trouble: CommandFailure?
        while !answer.value.isDone || trouble != nil {
            let line = Self.line(answer.value)
            if line != said, trouble == nil { terminal.tell(line) }
            said = line
            guard terminal.now() < end else {
                throw trouble
                    ?? CommandFailure(.tryAgain, "not done in time, and still in progress: \(line)")
            }
            usleep(Self.pauseMicroseconds)
            do {
                answer = try run.ask(client)
                trouble = nil
            } catch {
                guard error.status.isTransient else { throw error }
                trouble = error
            }
        }
        return answer
    }

    /// "c: sessions 3, leases 44, leads"
    static func line(_ answer: ChangeDocument) -> String {
        var parts = [
            "sessions \(Human.count(answer.sessionsIn))", "leases \(Human.count(answer.leases))",
        ]
        if answer.below > 0 {
            parts.append("with too few copies elsewhere \(Human.count(answer.below))")
        }
        if answer.lost > 0 { parts.append("without another copy \(Human.count(answer.lost))") }
        if answer.isLeader { parts.append("leads") }
        if answer.takesClients == true {
            parts.append("takes clients until balancers have noticed")
        }
        return "\(answer.nodeText): " + parts.joined(separator: ", ")
    }
}

struct ChangeOptions: ParsableArguments {
    @OptionGroup var server: AdminOptions
    @Option(help: "Maximum time to wait for the change (such as 90s).")
    var timeout: DurationArgument?

    /// - Parameter end: the sentence for people, from the last answer.
    func perform(
        _ run: ChangePoller, _ terminal: Terminal, end: (ChangeDocument) -> String
    ) throws(CommandFailure) {
        var run = run
        run.timeout = self.timeout?.duration ?? run.timeout
        let api = APISession(self.server, terminal)
        let answer = try run.perform(try api.client, terminal)
        api.show(answer) { end($0) + "\n" }
    }

}

extension ChangeDocument {
    var nodeText: String { Human.safe(self.node ?? "-") }

    fileprivate var canLoseText: String {
        "\(self.canLose) more \(Human.plural(self.canLose, "node"))"
    }
}

struct ClusterDrainCommand: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: ClusterVerb.drain.rawValue,
        abstract: "Take a node out of service until you undrain it.",
        discussion: """
            The node receives no new deliveries, and immediately tells load balancers that it is \
            not ready. It transfers leadership, and rejects new sessions after 10 seconds. The \
            command waits until then. A drained node still votes and stores its message copies. \
            The exit code is 75 if the cluster currently needs the node; see 'cluster health \
            --without'. You do not need to drain a node before stopping it, because SIGTERM drains \
            it.
            """)
    @OptionGroup var options: ChangeOptions
    @Flag(help: "Drain the node even if the cluster needs it.")
    var force = false
    @Argument(help: "The node's name.") var node: String

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        var run = ChangePoller(.drain, node: self.node)
        run.request.force = self.force
        try self.options.perform(run, terminal) { answer in
            let warning = answer.stop?.reason.map { " Do not stop it now: \(Human.safe($0))." }
            return "\(answer.nodeText): drained. It has no work left; "
                + "the cluster can lose \(answer.canLoseText)." + (warning ?? "")
        }
    }
}

struct ClusterUndrainCommand: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: ClusterVerb.undrain.rawValue,
        abstract: "Return a drained node to service, or cancel its removal.")
    @OptionGroup var options: ChangeOptions
    @Argument(help: "The node's name.") var node: String

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let run = ChangePoller(.undrain, node: self.node)
        try self.options.perform(run, terminal) { "\($0.nodeText): works again" }
    }
}

struct ClusterRemoveCommand: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: ClusterVerb.remove.rawValue,
        abstract: "Remove a node from the cluster permanently.",
        discussion: """
            The node is drained first. Messages that would have too few copies are copied to other \
            nodes. The command fails with exit code 75 if the node has the only copy of a message, \
            or if no other node has the seal key, the CA's key or an address in its IP pools. \
            --force-dead removes a permanently lost node, and lists the data that is lost with it.
            """)
    @OptionGroup var options: ChangeOptions
    @Flag(help: "Remove a permanently lost node, and abandon the messages that only it stored.")
    var forceDead = false
    @Flag(help: "Skip the health check, and abandon keys and IP pools that only this node has.")
    var force = false
    @Flag(help: "Do not ask for confirmation.")
    var yes = false
    @Argument(help: "The node's name.") var node: String

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let api = APISession(self.options.server, terminal)
        var run = ChangePoller(.remove, node: self.node)
        run.request.forceDead = self.forceDead
        run.request.force = self.force
        if self.force || self.forceDead {
            let cost = try run.preview(try api.client).value
            for loss in cost.soleAssets ?? [] { terminal.tell(Human.safe(loss)) }
            if self.forceDead { try self.confirm(cost, terminal) }
        }
        try self.options.perform(run, terminal) {
            "\($0.nodeText): removed. The cluster can lose \($0.canLoseText)."
        }
        if self.forceDead {
            terminal.tell(
                "If its disk may be in the wrong hands, see Docs/Guides/SealKey.md, "
                    + "\"After a machine was stolen\".")
        }
    }

    /// Lists what is lost, then asks.
    private func confirm(
        _ cost: ChangeDocument, _ terminal: Terminal
    ) throws(CommandFailure) {
        if self.options.server.output == .table {
            for id in cost.lostMessages { terminal.write("lost \(Human.safe(id))\n") }
        }
        terminal.tell(
            "\(Human.safe(self.node)): \(Human.count(cost.lost)) messages have no copy elsewhere "
                + "and are lost with it")
        if self.yes { return }
        try terminal.confirm("remove \(Human.safe(self.node))?", hint: "add --yes to give them up")
    }
}

struct ClusterTransferCommand: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: ClusterVerb.transferLeader.rawValue,
        abstract: "Transfer leadership to the named voter, or to the most up-to-date one.")
    @OptionGroup var options: ChangeOptions
    @Argument(help: "The node's name.") var node: String?

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let run = ChangePoller(.transferLeader, node: self.node)
        try self.options.perform(run, terminal) { "\($0.nodeText): leads" }
    }
}

struct ClusterPromoteCommand: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: ClusterVerb.promote.rawValue,
        abstract: "Promote a worker to a voter once it has caught up.")
    @OptionGroup var options: ChangeOptions
    @Argument(help: "The node's name.") var node: String

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let run = ChangePoller(.promote, node: self.node)
        try self.options.perform(run, terminal) {
            "\($0.nodeText): votes. The cluster can lose \($0.canLoseText)."
        }
    }
}

struct ClusterDemoteCommand: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: ClusterVerb.demote.rawValue, abstract: "Demote a voter to a worker.",
        discussion: """
            The command fails if too few available voters would remain for a quorum. However, a \
            voter that has failed within the last few seconds may still count as available, so do \
            not use this command during an outage.
            """)
    @OptionGroup var options: ChangeOptions
    @Argument(help: "The node's name.") var node: String

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let run = ChangePoller(.demote, node: self.node)
        try self.options.perform(run, terminal) {
            "\($0.nodeText): works without a vote. The cluster can lose \($0.canLoseText)."
        }
    }
}

extension ClusterVerb {
    package var command: any ParsableCommand.Type {  // `any`: their options differ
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
