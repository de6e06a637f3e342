// MemberHostnames.swift - tells SMTP sessions and deliveries the host names of all members.
//
// The names reveal mail loops, and Authentication-Results that a client has forged. They must be
// known while a member is down, so each member stores its name in its row of `MemberRetention`.

import OpenSSL
import PeerProtocol
import Primitives
import QueueModel
import Spool
import Storage
import Synchronization

extension NodeContext {
    /// The peers' HELO names count too. They default to the host names.
    func shareHostnames(_ stored: [String]) {
        let others = self.directory.peers.compactMap { $0.inventory?.helo }
        let names = Set((stored + others).map { $0.lowercased() }).sorted()
        let digest = SHA256.digest(Array("greeting \(self.cluster.raw)".utf8))
        self.shared.greetingMark.withLock { $0 = " (\(digest.hex.prefix(12)))" }
        self.shared.hostnames.withLock { $0 = names }
    }
}

extension Intake {
    package var hostnames: [String] { self.node.shared.hostnames.withLock { $0 } }
    package var greetingMark: String { self.node.shared.greetingMark.withLock { $0 } }

    /// The name must match too, because the clones of one machine have the same mark.
    package func isOwn(greeting: String) -> Bool {
        greeting.hasSuffix(self.greetingMark)
            && self.hostnames.contains(greeting.prefix { $0 != " " }.lowercased())
    }
}
