// SharedRecipients.swift - reads and writes the cluster's tables of known recipients.
//
// Durable   in the background. A node that fails loses its last answers, and they are asked again.
// Limits    RecipientWrites; one log entry at a time, with `pause` after each.

import MailQueue
import Networking
package import NodeAPI
import Primitives
import QueueModel
import Replication
import SMTP
import Synchronization

extension NodeAccess {
    /// Call this once. The result is an existential, because Delivery does not import Cluster.
    package func makeRecipientStore() -> any RecipientStore { SharedRecipients(self) }
}

private final class SharedRecipients: RecipientStore {
    private static let pause = Duration.milliseconds(500)
    /// How long the status tells of a mailbox for which the table had no room.
    private static let warningTime = Duration.seconds(300)

    private struct State {
        var writes = RecipientWrites()
        var isStoring = false
        var reported: [StatusReason] = []
    }

    private let access: NodeAccess
    private let state = Mutex(State())

    init(_ access: NodeAccess) { self.access = access }

    func lookUp(
        _ address: CheckedAddress, _ found: @escaping @Sendable (RecipientKnowledge?) -> Void
    ) {
        self.access.node.onLoop { node in
            let now = node.queueTime
            var known = node.context.machine.queue.records.knowledge(of: address, at: now)
            if self.state.withLock({ $0.writes.hasWaitingAnswer(inDomainOf: address) }) {
                known.knowsDomain = true
            }
            found(known)
        }
    }

    func note(_ address: CheckedAddress, refusal: Reply?) {
        self.access.node.onLoop { node in
            let budget = node.memory.smallest.limit.queueBytes
            let now = node.queueTime
            let mustBegin: Bool = self.state.withLock { state in
                state.writes.note(
                    address, refusal: refusal, in: node.context.machine.queue.records,
                    budget: budget,
                    at: now)
                guard !state.isStoring, !state.writes.isEmpty else { return false }
                state.isStoring = true
                return true
            }
            if mustBegin { Task { await self.storeAll() } }
        }
    }

    private func storeAll() async {
        while self.continuesStoring() {
            do throws(NodeError) {
                let key = try await self.access.addressKey(of: AddressKeys.cluster)
                let batch = self.state.withLock { $0.writes.nextBatch(key: key) }
                // If the table is full, the next answer finds that out and reports it.
                _ = try await self.access.tables.change(batch)
                self.state.withLock { $0.writes.finishBatch() }
            } catch {
                // Otherwise the log takes no entries now, which the status already tells.
                if error == .stopping { return }
            }
            await Periodic.wait(Self.pause)
        }
    }

    private func continuesStoring() -> Bool {
        self.state.withLock { state in
            state.isStoring = !state.writes.isEmpty
            return state.isStoring
        }
    }

    func report(failures: [(server: String, reason: String)]) {
        self.access.node.onLoop { node in
            var symptoms = failures.map { failure in
                let reason = failure.reason.prefix(StatusReason.errorCharactersMax)
                return StatusReason(
                    .recipientCheckFailing,
                    "recipients cannot be checked at \(failure.server): \(reason)")
            }
            if let full = self.state.withLock({ $0.writes.lastFull }),
                node.queueTime - full.at < Self.warningTime
            {
                let domain = full.domain.isEmpty ? "other domains" : full.domain
                symptoms.append(
                    StatusReason(
                        .recipientCheckFailing,
                        "the cluster has no room for more known recipients of \(domain)",
                        remedy: "if its server accepts every name, set verify = \"none\" in the "
                            + "route; otherwise list the recipients in a lookup table"))
            }
            let current = symptoms
            guard self.state.withLock({ $0.reported != current }) else { return }
            self.state.withLock { $0.reported = current }
            self.access.report(symptoms: current, from: "recipients")
        }
    }
}
