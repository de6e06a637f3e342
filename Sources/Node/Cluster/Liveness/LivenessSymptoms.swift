// LivenessSymptoms.swift - what the status says of a node that makes no progress.

import NodeAPI
import Primitives
import Replication
import Storage

extension StatusReason {
    init(_ stall: Stall, of node: NodeName, isAside: Bool) {
        let (kind, sentence): (ProblemKind, String) =
            switch stall {
            case .disk: (.diskStalled, "the disk of \(node) hangs")
            case .slowDisk: (.diskSlow, "the disk of \(node) syncs far more slowly than the others")
            case .reads: (.readsStalled, "reads from the disk of \(node) hang")
            case .frozen: (.nodeFrozen, "\(node) freezes repeatedly")
            case .descriptors: (.noDescriptors, "\(node) has no free file descriptors")
            case .transfers:
                (
                    .transfersStalled,
                    "\(node) reaches its peers, but bodies do not get through, as with a wrong MTU"
                )
            case .slowNetwork: (.networkSlow, "the network of \(node) is very slow")
            case .checkpoint: (.checkpointStalled, "a checkpoint of \(node) hangs")
            case .applying:
                (.applyStalled, "\(node) is behind the others, and applies no log entries")
            }
        self.init(kind, sentence + (isAside ? ": other nodes do its work" : ""))
    }

    init(refusal: String, of node: NodeName) {
        self.init(.nodeRefusing, "\(node) refuses all mail while others accept it: \(refusal)")
    }

    init(_ error: StorageError, of node: NodeName) {
        self.init(
            .diskFailed, on: node, "\(node) has exited because its storage failed",
            remedy: error.remedy)
    }
}
