// NodeSigningKeys.swift - tells the signer when the cluster's DKIM keys have changed.

import MailQueue
import NodeAPI
import QueueModel
import Replication
import Tables

/// The class is confined to the node's loop.
final class NodeSigningKeys {
    private let context: NodeContext
    var holder: (any KeyHolder)?  // existential: the signer lives in Delivery
    /// These two properties have what `holder` knows.
    private var toldDigests: (domains: UInt64, origins: UInt64, accounts: UInt64) = (0, 0, 0)
    private var toldLists: [KeyList] = []

    init(_ context: NodeContext) { self.context = context }

    /// Cheap enough for every batch of leases: unchanged lists share their storage.
    func tellHolder() {
        guard let holder else { return }
        let digests = (
            domains: self.context.machine.queue.records.tables.digest(of: SigningDomain.table),
            origins: self.context.machine.queue.records.tables.digest(of: AdoptedObject.table),
            accounts: self.context.machine.queue.records.tables.digest(of: AccountRow.table)
        )
        // The rows come first, since a list loses the keys that have been stored.
        if digests != self.toldDigests {
            holder.use(StoredKeys(self.context.machine.queue.records.tables))
            self.toldDigests = digests
        }
        let lists = self.context.machine.queue.roster.keyLists
        if lists != self.toldLists { holder.expect(lists) }
        self.toldLists = lists
    }
}
