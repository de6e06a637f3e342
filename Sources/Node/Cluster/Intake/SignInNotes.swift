// SignInNotes.swift - passes notes about sign-ins between this node's listeners and its peers.
//
// Durable   nothing: strangers must not be able to write to the log. A peer that is not connected
//           misses the note.

import MailQueue
package import NodeAPI
import PeerProtocol
import QueueModel
import Replication
import Synchronization

extension Intake {
    package func share(_ note: SignInNote) {
        guard self.node.options.isClustered else { return }
        self.node.onLoop { node in
            for line in node.context.directory.peers {
                _ = node.context.mesh?.send(.signIn(note), to: line.name)
            }
        }
    }

    package func onPeerSignIn(_ take: @escaping @Sendable (SignInNote) -> Void) {
        self.node.shared.takeSignIn.withLock { $0 = take }
    }
}

extension Node {
    func receive(_ note: SignInNote) { self.shared.takeSignIn.withLock { $0 }?(note) }
}
