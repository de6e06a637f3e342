// IdempotencyTests.swift - a key queues one message in a day.

import Primitives
import SMTP
import Testing

@testable import MailQueue
@testable import QueueModel

@Suite("Idempotency keys") struct IdempotencyTests {
    private func key(_ name: UInt64, request: UInt64 = .max, of limit: Int = 3) -> IdempotencyKey {
        IdempotencyKey(name: (name, 0), request: request, keysMax: limit)
    }

    private func isQueued(_ key: IdempotencyKey, _ rig: Rig, _ session: SessionID) -> Bool {
        var message = Rig.message()
        key.add(to: &message.envelope.facts)
        return rig.send(session, .enqueue(message)) == .enqueued(recipients: 1)
    }

    @Test(arguments: Rig.tableLevels)
    func `a key holds for all nodes, over a restart, for a day`(level: UInt8) throws {
        let rig = Rig(level: level)
        let (a, b) = (rig.open("a"), rig.open("b"))
        #expect(self.isQueued(self.key(1), rig, a))
        try rig.restoreQueue()
        rig.wait(IdempotencyKey.lifetime - .milliseconds(1))
        #expect(!self.isQueued(self.key(1), rig, b))
        #expect(!self.isQueued(self.key(1, request: 2), rig, b))
        #expect(
            rig.queue.records.answer(to: self.key(1), at: rig.time)
                == .queued(QueueID(session: a, sequence: 1))
        )
        #expect(rig.queue.records.answer(to: self.key(1, request: 2), at: rig.time) == .reused)
        rig.wait(.milliseconds(1))
        #expect(self.isQueued(self.key(1), rig, b))
        #expect(rig.queue.totals.accepted == 2)
    }

    @Test(arguments: Rig.tableLevels)
    func `a refused message does not use up its key`(level: UInt8) {
        let rig = Rig(level: level)
        let session = rig.open("a")
        var message = Rig.message("a@here.example", ["b@there.example"], .default, [])
        self.key(1).add(to: &message.envelope.facts)
        #expect(rig.send(session, .enqueue(message)) == .refused(.tooFewHolders))
        #expect(self.isQueued(self.key(1), rig, session))
    }

    @Test(arguments: Rig.tableLevels)
    func `a full table takes a new key when its oldest has expired`(level: UInt8) throws {
        let rig = Rig(level: level)
        let session = rig.open("a")
        let step = IdempotencyKey.lifetime / 8
        for name in UInt64(0)..<40 {
            #expect(self.isQueued(self.key(name, of: 8), rig, session))
            let answer = rig.queue.records.answer(to: self.key(99, of: 8), at: rig.time)
            #expect(
                answer
                    == (name < 7 ? .unused : .full(wait: rig.queue.records.usesTables ? nil : step))
            )
            #expect(name < 7 || !self.isQueued(self.key(99, of: 8), rig, session))
            #expect(!self.isQueued(self.key(name - min(name, 7), of: 100), rig, session))
            if name % 7 == 0 { try rig.restoreQueue() }
            rig.wait(step)
            try rig.sweep(IdempotencyRow.self)
        }
    }
}
