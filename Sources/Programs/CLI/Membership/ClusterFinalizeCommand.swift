// ClusterFinalizeCommand.swift - posthouse cluster finalize: the end of an upgrade.
//
// Takes     no node name: any node takes the request, which applies to the whole cluster.
// Gives     the log's feature level, or the nodes that block the next level.
// Ends      0 done or dry run; 75 a member runs an earlier release or is silent; 11 no quorum.
// See       Docs/Guides/Upgrades.md.

import API
import ArgumentParser
import CommandIO
import Primitives

struct ClusterFinalizeCommand: CLICommand {
    static let configuration = CommandConfiguration(
        commandName: ClusterVerb.finalize.rawValue,
        abstract: "Finish an upgrade. After this, nodes cannot be downgraded.",
        discussion: """
            During an upgrade, the log uses the previous release's format, so that any node can be \
            downgraded. This command switches to the new format. It fails with exit code 75 while \
            any node runs an earlier release.
            """)
    @OptionGroup var options: ChangeOptions
    @Flag(help: "Only list the nodes that run an earlier release.")
    var dryRun = false

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let run = ChangePoller(.finalize, node: nil)
        guard self.dryRun else {
            return try self.options.perform(run, terminal) {
                "feature level \(Self.level($0)): nodes can no longer be downgraded"
            }
        }
        let api = APISession(self.options.server, terminal)
        let answer = try run.preview(try api.client)
        api.show(answer) { Self.outlook($0) + "\n" }
    }

    private static func level(_ answer: ChangeDocument) -> String {
        answer.featureLevel.map { String($0) } ?? "-"
    }

    private static func outlook(_ answer: ChangeDocument) -> String {
        let level = "feature level \(self.level(answer))"
        if answer.isDone { return "\(level): nothing to do" }
        let lacking = (answer.lacking ?? []).safeToPrint
        if lacking.isEmpty { return "\(level): all nodes are ready for the next one" }
        return "\(level): these run an earlier release, or have not reported yet: "
            + lacking.joined(separator: ", ")
    }
}
