// ClusterSTSPolicies.swift - Delivery's access to the MTA-STS policies in the replicated state.

import Logging
import MailQueue
package import NodeAPI
package import QueueModel
import Replication
import Tables

/// One per node; used from any thread.
package final class ClusterSTSPolicies: STSPolicyStore {
    private let node: Node

    init(node: Node) { self.node = node }

    package func policy(of domain: String) async -> [UInt8]? {
        await withCheckedContinuation { continuation in
            self.node.onLoop {
                continuation.resume(returning: $0.context.machine.queue.records.policy(of: domain))
            }
        }
    }

    package func report(symptoms: [StatusReason], from source: String) {
        self.node.onLoop { $0.context.vitals.set(symptoms, from: source) }
    }

    package func store(_ policy: StoredSTSPolicy) {
        self.node.onLoop { node in
            guard node.context.phase == .ready else { return }
            let logger = node.logger
            node.propose(
                node.context.machine.queue.records.action(storing: policy),
                .answer { result in
                    guard case .tables(.full) = result else { return }
                    logger.warning(
                        "the table of MTA-STS policies is full: only this node keeps the policy",
                        metadata: ["domain": "\(policy.domain)"])
                })
        }
    }
}
