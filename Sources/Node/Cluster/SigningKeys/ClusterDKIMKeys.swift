// ClusterDKIMKeys.swift - lets the signer open the cluster's DKIM keys.

import MailQueue
package import NodeAPI
package import Primitives
package import QueueModel
import Replication

/// One per node; used from any thread.
package final class ClusterDKIMKeys: SealedKeySource {
    private let node: Node

    init(node: Node) { self.node = node }

    package func attach(_ holder: any KeyHolder) {
        self.node.onLoop { $0.signingKeys.holder = holder }
    }

    package func open(_ key: SigningDomain.Key, of domain: SigningDomain) -> Unsealed {
        do {
            let seal = NodeAccess(node: self.node).seal
            return .key(try seal.open(key.secret, for: SigningDomain.table, domain.key))
        } catch {
            return error == .lost ? .lost : .notYet
        }
    }
}

extension NodeAccess {
    /// The signer otherwise hears of changed keys only with the next lease, or within a second.
    package func updateSigner() async { await self.onLoop { $0.signingKeys.tellHolder() } }

    /// See `KeyHolder.describe`.
    package func signing(of message: QueueID) async throws(NodeError) -> String? {
        let (holder, origin) = try await self.whenReady { node in
            node.signingKeys.tellHolder()
            let envelope = node.context.machine.queue.core.envelope(message)
            return (node.signingKeys.holder, envelope.map { MailOrigin($0) })
        }
        guard let origin else { return nil }
        return await holder?.describe(message, from: origin)
    }
}

extension SealService {
    /// Whether the seal key of a domain's private key is gone for good.
    package func isLost(_ key: SigningDomain.Key, of row: SigningDomain) -> Bool {
        do {
            _ = try self.open(key.secret, for: SigningDomain.table, row.key)
            return false
        } catch {
            return error == .lost
        }
    }
}
