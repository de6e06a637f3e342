// ClusterLeaveCommand.swift - posthouse cluster leave: for a machine that is being scaled away.
//
// Ends      0 the removal is committed, so the disk may be deleted; 75 the node is still a member;
//           74 the drop folder has mail, or cannot be read.
// Asks      again until its time is over, since nobody is there to repeat the command.
// See       Departures (the leader's rules); Docs/Guides/Autoscaling.md.

import API
package import ArgumentParser
package import CommandIO
import Glibc
import Primitives
import Sendmail

package struct ClusterLeaveCommand: CLICommand {
    package static let configuration = CommandConfiguration(
        commandName: "leave",
        abstract: "Remove the local node from the cluster, if at least three nodes remain.",
        discussion: """
            Run this command before you decommission a machine, but not before a restart. The node \
            transfers its vote and its message copies to the remaining nodes. If the exit code is \
            0, stop the node and delete its disk. Otherwise, keep the disk. Several nodes may \
            leave at the same time.
            """)
    private static let pauseMicroseconds: UInt32 = 250_000

    @OptionGroup var options: ChangeOptions

    package init() {}

    package func perform(_ terminal: Terminal) throws(CommandFailure) {
        let api = APISession(self.options.server, terminal)
        var client = try api.client
        // The node that answers is the one that leaves.
        client.login = nil
        var run = ChangePoller(.remove, node: nil)
        let end = terminal.now() + (self.options.timeout?.duration ?? run.timeout).inMilliseconds
        var said = ""
        while true {
            var line: String
            do throws(CommandFailure) {
                if run.request.node == nil {
                    run.request.node = try client.call(API.clusterStatus).value.node
                }
                let look = try run.preview(client)
                // A node that leaves takes no more files, so it does not begin while some wait.
                if look.value.isDone || look.value.isLeaving != true {
                    try Self.requireEmpty(.forReading(terminal), isRemoved: look.value.isDone)
                }
                if look.value.isDone {
                    return api.show(look) {
                        "\($0.nodeText): removed. Its disk may be deleted.\n"
                    }
                }
                if look.value.staying ?? 0 < ClusterSize.nodesMin {
                    // Others may have begun to leave after this node.
                    if look.value.isLeaving == true {
                        _ = try ChangePoller(.undrain, node: run.request.node).ask(client)
                    }
                    break
                }
                line = ChangePoller.line(try run.ask(client).value)
            } catch {
                guard error.status.isTransient else { throw error }
                line = error.message
            }
            if line != said { terminal.tell(line) }
            said = line
            guard terminal.now() < end else {
                throw CommandFailure(.tryAgain, "not removed in time, so keep the disk: \(line)")
            }
            usleep(Self.pauseMicroseconds)
        }
        throw CommandFailure(
            .tryAgain,
            "the node stays a member, since fewer than \(ClusterSize.nodesMin) others would; "
                + "keep its disk")
    }

    /// Mail in the drop folder has no copy elsewhere.
    private static func requireEmpty(_ folder: DropFolder, isRemoved: Bool) throws(CommandFailure) {
        let count: Int
        do {
            count = try folder.ids(.waiting).count
        } catch {
            if error.code == ENOENT { return }
            throw CommandFailure(.inputOutput, Human.safe("keep the disk: \(error)"))
        }
        guard count > 0 else { return }
        let waiting = Human.safe("mail waits in \(folder.path) (files: \(count))")
        guard isRemoved else {
            throw CommandFailure(.tryAgain, "\(waiting); a drained node does not take it")
        }
        throw CommandFailure(
            .inputOutput,
            "the node is removed, but \(waiting); move it to another node's drop folder before "
                + "you delete the disk")
    }
}
