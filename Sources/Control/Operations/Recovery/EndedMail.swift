// EndedMail.swift - keeps a restore from sending mail that has ended since the backup.
//
// A backup is made at night, and the queue is damaged at noon. Most mail of the backup has been
// delivered in between. If the folder `history` has survived, it has the events of these
// deliveries, so the restore need not repeat them.
//
// Mail that was cancelled, dropped or bounced in between is restored, since the operator may want
// to undo that. Its hold is not the recovery's, so it does not leave with the other mail.
//
// See       FormerDeliveries.swift, which applies a history that is found after the restore.

import History
import MailQueue
import Networking
import Primitives
import QueueModel
import SMTP
package import Settings
import Storage

package struct EndedMail {
    /// The history is searched for this many messages at a time.
    private static let batchMessages = 10_000

    /// The positions of the delivered recipients in each saved message.
    private var delivered: [QueueID: Set<Int>] = [:]
    /// The same for recipients that have ended in another way.
    private var stopped: [QueueID: Set<Int>] = [:]
    /// Why some of the history could not be read. The mail that it would have named is restored.
    package private(set) var fault: String?

    package var deliveredCount: Int { self.delivered.values.reduce(0) { $0 + $1.count } }

    /// Call only while the data directory is locked.
    package init(in source: BackupSource, _ settings: Settings) throws {
        let (directory, files) = (settings.node.data + "/history", DiskFiles())
        guard files.exists(directory) else { return }
        // Limits apply only in the upkeep of a running node.
        let limits = HistoryLimits(keep: .seconds(86_400), bytes: 1 << 40, freeBytesMin: 0)
        let store = EventStore(
            directory: directory, files: files, limits: limits, now: SystemClock.wallTime())
        defer { store.close() }
        var batch: [SavedMessage] = []
        try source { record in
            guard case .message(let message) = record else { return }
            batch.append(message)
            guard batch.count == Self.batchMessages else { return }
            self.find(batch, in: store)
            batch = []
        }
        self.find(batch, in: store)
    }

    private mutating func find(_ messages: [SavedMessage], in store: EventStore) {
        do throws(HistoryFault) {
            let found = try store.formerEnds(of: messages.map(\.id))
            let events = Dictionary(grouping: found, by: \.id)
            for saved in messages {
                func positions(delivered: Bool) -> Set<Int>? {
                    let ends = events[saved.id]?.filter { ($0.kind == .delivered) == delivered }
                    let addresses = Event.addresses(
                        in: ends ?? [], acceptedAt: saved.message.acceptedAt)
                    let recipients = saved.message.envelope.recipients
                    let found = recipients.indices.filter {
                        addresses.contains(recipients[$0].address)
                    }
                    return found.isEmpty ? nil : Set(found)
                }
                // A live backup may have a message twice, and its last form counts.
                self.delivered[saved.id] = positions(delivered: true)
                self.stopped[saved.id] = positions(delivered: false)
            }
        } catch {
            self.fault = error.reason
        }
    }

    /// Returns the records of `source` without the delivered recipients.
    package func filter(_ source: @escaping BackupSource) -> BackupSource {
        { emit in
            var isFinished = false
            try source { record in
                switch record {
                case .message(var saved):
                    for position in saved.states.indices
                    where self.stopped[saved.id]?.contains(position) == true {
                        saved.states[position] = .endedSince
                    }
                    let rest = saved.removing(self.delivered[saved.id] ?? [])
                    isFinished = rest.states.isEmpty
                    try emit(.message(rest))
                case .end where isFinished: try emit(.end(.withdrawn))
                case .header, .rows, .head, .content, .end: try emit(record)
                }
            }
        }
    }
}
