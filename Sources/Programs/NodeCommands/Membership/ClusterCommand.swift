// ClusterCommand.swift - posthouse cluster: its subcommands, of which only `recover` is not in CLI.
//
// To add a command that changes the cluster, see ClusterVerb in Primitives.

import ArgumentParser
import CLI
import Primitives

struct ClusterCommand: CommandWithExamples {
    static let configuration = CommandConfiguration(
        commandName: "cluster", abstract: "Inspect the cluster, and manage its nodes.",
        subcommands: [ClusterStatusCommand.self, ClusterHealthCommand.self]
            + ClusterVerb.allCases.map(\.command) + [
                ClusterLeaveCommand.self, ClusterRecoverCommand.self, ClusterProblemsCommand.self,
                ClusterAnnotationsCommand.self,
            ])
    static let examples = [
        CommandExample("Check whether the relay is healthy.", "cluster status"),
        CommandExample("Watch the cluster's traffic.", "cluster status --watch"),
        CommandExample("Check whether node b can be stopped safely.", "cluster health --without b"),
        CommandExample("Take node b out of service for maintenance.", "cluster drain b"),
        CommandExample("Return node b to service.", "cluster undrain b"),
        CommandExample(
            "In a script, wait until the cluster is healthy.", "cluster health --wait 2m"),
        CommandExample("List the most urgent problems first.", "cluster problems"),
        CommandExample(
            "Show what happened in the last 12 hours.", "cluster annotations --since 12h"),
        CommandExample("Remove node c permanently.", "cluster remove c"),
        CommandExample("Run this on a machine before you decommission it.", "cluster leave"),
        CommandExample("Make node b the leader.", "cluster transfer-leader b"),
        CommandExample("Promote node d to a voter.", "cluster promote d"),
        CommandExample("Demote node d to a worker.", "cluster demote d"),
        CommandExample("See whether all nodes run the new release.", "cluster finalize --dry-run"),
        CommandExample("See what a recovery from this disk may lose.", "cluster recover --dry-run"),
    ]
}
