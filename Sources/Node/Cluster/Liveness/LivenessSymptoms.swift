// LivenessSymptoms.swift - what the status says of a node that makes no progress.

import NodeAPI
import Primitives
import Replication
import Storage

extension NodeSymptom {
    static let diskFailed = "disk_failed"

    init(_ stall: Stall, of node: NodeName, isAside: Bool) {
        let (sentence, remedy) =
            switch stall {
            case .disk: ("the disk of \(node) hangs", "check its volume and the kernel's log")
            case .slowDisk:
                (
                    "the disk of \(node) syncs far more slowly than the others",
                    "check its volume's limits and what else uses it (iostat -x)"
                )
            case .reads:
                ("reads from the disk of \(node) hang", "check its volume and the kernel's log")
            case .frozen:
                (
                    "\(node) freezes again and again",
                    "check its machine for swapping, CPU limits and stolen time (vmstat 1)"
                )
            case .descriptors:
                (
                    "\(node) has no free file descriptors",
                    "raise its limit (LimitNOFILE) or the system's (fs.file-max)"
                )
            case .transfers:
                (
                    "\(node) reaches its peers, but bodies do not get through, as with a wrong MTU",
                    "check whether its network loses large packets"
                )
            case .slowNetwork:
                (
                    "the network of \(node) is very slow",
                    "check its link's speed, and what else uses it (ss -ti)"
                )
            case .applying:
                (
                    "\(node) is behind the others, and applies no log entries",
                    "check its link to the leader, unless it is receiving a snapshot"
                )
            }
        self.init(
            stall.rawValue, .fault, sentence + (isAside ? ": other nodes do its work" : ""),
            remedy: remedy + "; the node comes back by itself")
    }

    init(refusal: String, of node: NodeName) {
        self.init(
            "node_refusing", .fault, "\(node) refuses all mail while others accept it: \(refusal)",
            remedy: "check its filters and its log; the node comes back by itself")
    }

    init(_ error: StorageError, of node: NodeName) {
        self.init(
            Self.diskFailed, .warning, about: node, "\(node) has ended because its storage failed",
            remedy: error.remedy)
    }
}
