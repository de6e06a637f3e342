// StoppedNode.swift - counts the mail of a single node that is about to give up its identity.

import MailQueue
import OpenSSL
import Primitives
import Storage

package enum StoppedNode {
    /// The messages that the node would have after a start. Recovers the files as a start does.
    package static func queuedMessages(in directory: String) throws(NodeStartError) -> Int {
        do {
            do {
                return try Self.count(directory, node: "")
            } catch StorageError.otherNode(let found, _) {
                return try Self.count(directory, node: found)
            }
        } catch let error as StorageError {
            throw .storage(error)
        } catch let error as CodecError {
            throw .state(error)
        } catch {
            unreachable("an error of another kind: \(error)")
        }
    }

    private static func count(_ directory: String, node: NodeName) throws -> Int {
        let (storage, recovery) = try Storage.open(
            directory: directory, node: node,
            incarnation: Incarnation(raw: Secrets.randomWord() | 1), cluster: ClusterID(raw: 0),
            options: StorageOptions(), files: DiskFiles())
        defer { storage.close() }
        var restored = try Restored(recovery)
        // A single node commits every entry of its log.
        let applied = restored.queue.applied
        for entry in restored.known
        where entry.index > applied && entry.command.leaderTerm ?? entry.term == entry.term {
            var effects: [Effect] = []
            _ = restored.queue.apply(
                entry.command, index: entry.index, stamp: entry.stamp, effects: &effects)
        }
        return restored.queue.counts.messages
    }
}
