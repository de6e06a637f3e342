// LeaseSharesTests.swift - who gets the last of a node's credit.

import Primitives
import SMTP
import Settings
import Testing

@testable import MailQueue
@testable import QueueModel
@testable import Tables

@Suite("The reserve of leases") struct LeaseSharesTests {
    @Test func `the accounts of a platform leave leases to another account`() throws {
        let rig = Rig()
        let session = rig.open("a", credit: 100)
        func send(as name: String, platform: String) {
            var account = AccountRow(name: name, createdAt: WallTime(milliseconds: 1))
            account.options.platform = platform
            rig.apply(Command(.change(TableBatch(put: account))))
            var message = Rig.message("a@here.example", ["b@\(name).example"])
            message.envelope.facts[text: .account] = name
            message.envelope.facts[number: .customerIndex] =
                rig.queue.records.activeAccount(named: name)?.createdIndex
            message.envelope.facts[number: .queueMessagesMax] = 1_000_000
            message.envelope.facts[number: .queueBytesMax] = 1 << 40
            #expect(rig.send(session, .enqueue(message)) == .enqueued(recipients: 1))
        }
        for number in 0..<110 { send(as: "shop\(number)", platform: "host") }
        rig.dispatch()
        let held = rig.queue.leases(of: session).count
        #expect(held > 91 && held < 100)
        let restored = try rig.afterRestart().core.turns.platformLeases["host"]?.count
        #expect(restored == held)
        send(as: "bank", platform: "")
        #expect(rig.queue.leases(of: session).count == held + 1)
    }
}
