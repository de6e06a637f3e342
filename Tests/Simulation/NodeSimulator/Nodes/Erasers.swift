// Erasers.swift - people who erase addresses, and the removal of kept content.
//
// Order     as AddressErasure's, whose tasks cannot run here: steps until the queue no longer has
//           the address, and then the step for the histories.
// See       TruthErasures.

import Cluster
import MailQueue
import Primitives
import QueueModel
import Replication
import SMTP
import Tables

/// Touched by whoever has the timeline's turn.
final class Erasers {
    private static let keptMax = 20
    /// TableUsers' samples stand for erasures at lower indexes.
    private static let indexLeast: UInt64 = 20

    private let world: World
    private let truth: Truth
    private var isOver = false

    init(_ truth: Truth) {
        self.world = truth.world
        self.truth = truth
    }

    func begin() {
        self.eraseLater()
        self.removeKept()
    }

    /// No erasure begins any more, and all kept content goes.
    func heal() { self.isOver = true }

    private func propose(_ action: Command.Action) {
        self.world.pick(self.truth.nodes).onLoop { $0.propose(action) }
    }

    private func eraseLater() {
        self.world.timeline.plan(in: self.world.magnitude(.milliseconds(200), .seconds(6))) {
            guard !self.isOver else { return }
            self.eraseLater()
            guard !self.truth.live.isEmpty, self.truth.applied >= Self.indexLeast
            else { return }
            // The recipient of a report is the sender of other mail.
            let record = self.truth.mail[self.world.pick(self.truth.live)]
            let person = Person(self.world.pick(record.recipients).address, account: nil)
            var cursor = QueueCursor()
            let found = People([person]).mail(
                before: .max, cursor: &cursor, in: self.truth.queue.core)
            self.erase(person, in: found.own.prefix(ErasureStep.messagesMax).map(\.id))
        }
    }

    private func erase(_ person: Person, in messages: [QueueID]) {
        guard !messages.isEmpty else {
            let history = HistoryErasure(person, key: AddressKey(1, 2), searchKey: nil)
            return self.propose(.erase(ErasureStep(person.address, history: history)))
        }
        let step = ErasureStep(person.address, messages: messages)
        self.truth.erasures.steps[step] = (person.address, messages)
        self.propose(.erase(step))
        self.world.timeline.plan(in: .milliseconds(500)) {
            let left = messages.filter { id in
                self.truth.queue.core.envelope(id).map(person.recipients)?.isEmpty == false
            }
            self.erase(person, in: left)
        }
    }

    private func removeKept() {
        var batch = TableBatch()
        for kept in self.truth.erasures.kept.dropLast(self.isOver ? 0 : Self.keptMax) {
            batch.delete(KeptMessage.self, KeptMessage.key(kept.id))
        }
        if !batch.isEmpty {
            self.truth.erasures.removals.insert(batch)
            self.propose(.change(batch))
        }
        self.world.timeline.plan(in: .seconds(3)) { self.removeKept() }
    }
}
