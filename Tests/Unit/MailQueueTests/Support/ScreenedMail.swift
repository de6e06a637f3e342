// ScreenedMail.swift - a queue with the accounts `shop` and `club`, and the events of their mail.

import Primitives
import SMTP
import Tables
import Testing

@testable import MailQueue
@testable import QueueModel

final class ScreenedMail {
    let rig: Rig
    let session: SessionID
    /// Each as "kind address", with its reason if it has one.
    private var seen: [String] = []

    init(level: UInt8 = FeatureLevel.accountSuppression) {
        self.rig = Rig(level: level)
        self.session = self.rig.open("a", credit: 10_000)
        self.rig.queue.events.isOn = true
        guard level >= FeatureLevel.accountSuppression else { return }
        for name in ["shop", "club"] {
            self.change(AccountRow(name: name, createdAt: WallTime(milliseconds: 0)))
        }
    }

    func change(_ row: some TableRow) {
        #expect(self.apply(Command(.change(TableBatch(put: row)))) == .tables(.applied(changed: 1)))
    }

    func suppress(
        _ address: String, _ scope: SuppressionScope = .allMail, _ cause: SuppressionCause = .manual
    ) {
        let entry = Suppression(address, since: .zero, isAutomatic: false, reason: "")
        self.change(AccountSuppression(entry, account: "shop", scope: scope, cause: cause))
    }

    func enableOperatorsList() {
        var policy = SuppressionPolicy()
        (policy.isOn, policy.isAutomatic, policy.interval) = (true, true, .seconds(86_400))
        self.apply(Command(self.rig.queue.records.loggedAction(setting: policy)))
    }

    @discardableResult
    func send(
        _ to: [String], as account: String? = "shop", list: String? = nil,
        _ edit: (inout Enqueue) -> Void = { _ in }
    ) -> QueueID {
        var message = Rig.message("a@here.example", to)
        message.envelope.isTrusted = true
        message.envelope.facts[text: .account] = account
        message.envelope.facts[text: .list] = list
        message.envelope.facts[number: .customerIndex] = account.flatMap {
            self.rig.queue.records.activeAccount(named: $0)?.createdIndex
        }
        edit(&message)
        let origin = self.rig.origin(self.session)
        let result = self.apply(Command(origin, .enqueue(message)))
        #expect(result == .enqueued(recipients: UInt32(to.count)))
        return QueueID(session: self.session, sequence: origin.sequence)
    }

    /// The recipients that the message's first delivery would be tried for now.
    func leased(_ queueID: QueueID) -> [String] {
        self.rig.queue.work(id(queueID))?.recipients.map(\.recipient.address) ?? []
    }

    /// Sends a message that the next host refuses with "no such mailbox".
    func bounce(_ address: String, as account: String? = "shop") {
        var verdict = Verdict(.failed, Rig.unknown)
        verdict.facts[number: .replyClass] = UInt64(ReplyClass.badMailbox.rawValue)
        verdict.facts[number: .scope] = UInt64(ReplyScope.recipient.rawValue)
        let queueID = self.send([address], as: account) {
            $0.envelope.recipients[0].notify = .never
        }
        self.dispatch()
        let outcome = Outcome(
            delivery: id(queueID), attempt: 1,
            lines: [Outcome.Line(recipient: 0, verdict: verdict)],
            endsLease: true, damaged: false)
        #expect(self.rig.send(self.session, .outcome(outcome)) == .done)
    }

    func dispatch() {
        for _ in 0..<100 {
            let commands = self.rig.nextWork(limit: 1000)
            if commands.isEmpty { return }
            for command in commands { self.apply(command) }
        }
        Issue.record("the dispatcher finds no end")
    }

    /// Since the last call, without `accepted`.
    func events() -> [String] {
        defer { self.seen = [] }
        return self.seen
    }

    @discardableResult
    func apply(_ command: Command) -> CommandResult {
        let result = self.rig.apply(command)
        #expect(self.rig.queue.audit() == nil)
        #expect(throws: Never.self) { try self.readEvents() }
        return result
    }

    private func readEvents() throws {
        var reader = ByteReader(self.rig.queue.events.records.bytes)
        while reader.remaining > 0 {
            let tag = try reader.u8()
            if tag == EventRecord.message { _ = (try QueueID(from: &reader), try reader.blob()) }
            let address = try reader.string()
            var bytes = ByteReader(try reader.blob())
            guard let kind = EventKind(rawValue: tag), kind != .accepted else { continue }
            let words = [kind.label, address, try EventDetails(from: &bytes).reason]
            self.seen.append(words.filter { !$0.isEmpty }.joined(separator: " "))
        }
    }
}
