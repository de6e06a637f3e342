// ComplaintTests.swift - what a complaint stops, and how the sender of stopped mail is told.

import Primitives
import SMTP
import Tables
import Testing

@testable import MailQueue
@testable import QueueModel

private let jo = "jo@x.example"
private let link = "List-Unsubscribe: <https://here.example/leave>"
private let oneClick = "\(link)\r\nList-Unsubscribe-Post: List-Unsubscribe=One-Click"

private func post(to id: String) -> String {
    "List-Id: \"Talk <all>\"\r\n <\(id)>\r\nList-Post: <mailto:talk@here.example>"
}

/// Reads the header a byte at a time, as a slow client sends it.
private func fields(_ header: String) -> ListFields {
    var scanner = HeaderScanner()
    for byte in "Subject: Hello\r\n\(header)\r\n\r\n".utf8 {
        [byte].withUnsafeBytes { scanner.scan($0) }
    }
    return scanner.lists
}

extension ScreenedMail {
    @discardableResult
    fileprivate func submit(
        _ header: String, from author: String = "news@here.example", to reader: String = jo,
        stated: StreamMark? = nil, _ edit: (inout Envelope) -> Void = { _ in }
    ) -> QueueID {
        self.send([reader]) {
            $0.envelope.facts[text: .author] = author
            $0.envelope.facts.classify(stated: stated, header: fields(header))
            edit(&$0.envelope)
        }
    }

    fileprivate func stops(
        _ header: String, from author: String = "wiki@here.example", stated: StreamMark? = nil
    ) -> Bool {
        !self.rig.contains(self.submit(header, from: author, stated: stated))
    }

    fileprivate func complain(about header: String, from author: String? = "news@here.example") {
        var copy = SentCopy(
            id: QueueID(session: self.session, sequence: 0), recipient: 0, reference: self.rig.index
        )
        copy.address = jo
        copy.message.account =
            self.rig.queue.records.activeAccount(named: "shop")?.id ?? .noAccount
        copy.message.author = author
        copy.message.streamMark = .bulk
        var facts = Facts<MessageFact>()
        facts.classify(stated: nil, header: fields(header))
        copy.message.furtherFacts.bulkEvidence = facts.bulkEvidence
        copy.message.furtherFacts[text: .listID] = facts[text: .listID]
        #expect(self.apply(Command(.lateEvent(LateEvent(.complained, of: copy)))) == .done)
    }

    @discardableResult
    fileprivate func submitGuessed(to reader: String, sender: String = "a@here.example") -> QueueID
    {
        self.suppress(reader, .allLists)
        return self.submit(link, to: reader) {
            $0.sender = sender
            $0.facts[number: .bouncesIfSuppressed] = 1
        }
    }

    /// The recipients of each report that is leased after the wait.
    fileprivate func leaseBounces(after wait: Duration) -> [[String]] {
        self.rig.wait(wait)
        self.dispatch()
        return self.rig.queue.roster.reportLeases(of: self.session).map {
            self.rig.queue.reportWork($0)?.content.lines.map(\.recipient.address) ?? []
        }
    }

    fileprivate func writeBounces() {
        for report in self.rig.queue.roster.reportLeases(of: self.session) {
            _ = self.rig.submit(report, by: self.session)
        }
        #expect(self.rig.queue.audit() == nil)
    }
}

@Suite("What a complaint stops") struct ComplaintTests {
    private let mail = ScreenedMail(level: FeatureLevel.narrowComplaints)

    @Test func `it stops mailings, and guessed bulk mail of the same author`() {
        self.mail.complain(about: oneClick)
        for header in [oneClick, post(to: "a.example"), "List-Post: NO"] {
            #expect(self.mail.stops(header))
            #expect(!self.mail.stops(header, stated: .transactional))
        }
        for header in [link, "List-Id: <a.example>", "Precedence: bulk"] {
            #expect(!self.mail.stops(header))
            #expect(self.mail.stops(header, from: "News@Here.example"))
        }
        #expect(self.mail.stops("X-Other: 1", stated: .bulk))
        #expect(!self.mail.stops("\(link)\r\nList-Unsubscribe-Link: <https://here.example>"))
        #expect(!self.mail.stops("X-Other: 1", from: "news@here.example"))
    }

    @Test func `each author stays stopped, also after a restart`() throws {
        let authors = ["a", "b", "c"].map { "\($0)@here.example" }
        for author in authors + authors { self.mail.complain(about: link, from: author) }
        #expect(try self.mail.rig.saved(AccountSuppression.self).count == 3)
        try self.mail.rig.restoreQueue()
        #expect(authors.allSatisfy { self.mail.stops(link, from: $0) } && !self.mail.stops(link))
    }

    @Test(arguments: [true, false]) func `a wider entry wins in either order`(isFirst: Bool) {
        if isFirst { self.mail.suppress(jo, .allLists) }
        self.mail.complain(about: link)
        if !isFirst { self.mail.suppress(jo, .allLists) }
        #expect(self.mail.stops(link))
    }

    @Test func `a complaint does not depend on an import that can be undone`() throws {
        var entry = Suppression(jo, since: .zero, isAutomatic: false, reason: "")
        entry.batch = 7
        let old = AuthorHash(address: "old@here.example")
        self.mail.change(
            AccountSuppression(
                entry, account: "shop", scope: .mailings, cause: .complaint, author: old))
        self.mail.complain(about: link)
        #expect(try self.mail.rig.saved(AccountSuppression.self).map(\.entry.batch) == [0, 0])
        #expect(self.mail.stops(link, from: "old@here.example"))
    }

    @Test func `a complaint about a discussion list stops only its posts`() {
        self.mail.complain(about: post(to: "Talk.here.example"))
        let id = "List-Id: <talk.here.example>"
        for header in [post(to: "talk.HERE.example"), id, "\(id)\r\nList-Post: NO"] {
            #expect(self.mail.stops(header))
        }
        #expect(!self.mail.stops(id, stated: .transactional))
        for header in [post(to: "other.here.example"), oneClick] {
            #expect(!self.mail.stops(header, from: "news@here.example"))
        }
    }

    @Test func `a complaint about an unknown author stops all bulk mail`() {
        self.mail.complain(about: link, from: nil)
        #expect(self.mail.stops(link) && !self.mail.stops(link, stated: .transactional))
    }

    @Test func `only a list that takes posts is a discussion list`() {
        #expect(fields("List-Id: <a.example>\r\nList-Post: NO (closed)").discussionList == nil)
        #expect(fields(post(to: "a@b,c")).discussionList == "a%40b%2cc")
        let longest = String(repeating: "a", count: MailList.discussionIDBytesMax)
        for id in [longest, longest + "b"] {
            #expect(fields(post(to: id)).discussionList == longest)
        }
    }

    @Test func `level 5 keeps the wide entry, and sends no bounce`() {
        let old = ScreenedMail(level: FeatureLevel.narrowComplaints - 1)
        old.complain(about: post(to: "talk.here.example"))
        #expect(!old.rig.contains(old.submitGuessed(to: "al@x.example")))
        old.apply(Command(.raise(to: FeatureLevel.narrowComplaints)))
        #expect(old.stops(link) && !old.stops("List-Post: NO"))
    }
}

@Suite("Bounces for suppressed mail") struct SuppressionBounceTests {
    private let mail = ScreenedMail(level: FeatureLevel.narrowComplaints)
    private let readers = (0..<3).map { "r\($0)@x.example" }

    @Test func `one sender's bounces are one report, also after a restart`() throws {
        let ids = self.readers.map { self.mail.submitGuessed(to: $0) }
        self.mail.submitGuessed(to: jo, sender: "b@here.example")
        #expect(
            self.mail.leaseBounces(after: BounceThrottle.shortestWait - .milliseconds(1)).isEmpty)
        try self.mail.rig.restoreQueue()
        #expect(self.mail.leaseBounces(after: .milliseconds(1)) == [self.readers, [jo]])
        // A message that comes while the report is written must not be cleared with it.
        self.mail.submitGuessed(to: "late@x.example")
        try self.mail.rig.restoreQueue()
        self.mail.writeBounces()
        #expect(!ids.contains(where: self.mail.rig.contains))
        #expect(self.mail.leaseBounces(after: BounceThrottle.shortestWait) == [["late@x.example"]])
    }

    @Test func `a report that is given back is leased again as a whole`() {
        for reader in self.readers { self.mail.submitGuessed(to: reader) }
        #expect(self.mail.leaseBounces(after: BounceThrottle.shortestWait) == [self.readers])
        let held = self.mail.rig.queue.roster.reportLeases(of: self.mail.session)
        _ = self.mail.rig.send(self.mail.session, .giveBack(deliveries: [], reports: held))
        #expect(self.mail.leaseBounces(after: .zero) == [self.readers])
    }

    @Test func `a report has a limited number of lines`() {
        let many = (0...MailQueue.sharedLinesMax).map { "m\($0)@x.example" }
        self.mail.send(many) {
            $0.envelope.markSkipped(Dictionary(uniqueKeysWithValues: many.map { ($0, .manual) }))
            $0.envelope.facts[number: .bouncesIfSuppressed] = 1
        }
        self.mail.submitGuessed(to: jo)
        #expect(
            self.mail.leaseBounces(after: .seconds(6)) == [many.dropLast(), many.suffix(1) + [jo]])
    }

    @Test func `the wait grows while a sender's mail goes on being suppressed`() {
        for (number, seconds) in [5, 5, 5, 5, 10, 20, 40, 80, 160, 300, 300].enumerated() {
            self.mail.submitGuessed(to: "r\(number)@x.example")
            #expect(self.mail.leaseBounces(after: .seconds(seconds - 1)).isEmpty)
            #expect(self.mail.leaseBounces(after: .seconds(1)).count == 1)
            self.mail.writeBounces()
        }
        self.mail.rig.wait(BounceThrottle.memory + .seconds(1))
        self.mail.submitGuessed(to: jo)
        #expect(self.mail.leaseBounces(after: BounceThrottle.shortestWait) == [[jo]])
    }

    @Test func `messages with different envelope ids share their sender's throttle`() {
        for reader in self.readers {
            self.mail.suppress(reader, .allLists)
            self.mail.submit(link, to: reader) {
                $0.envid = reader
                $0.facts[number: .bouncesIfSuppressed] = 1
            }
        }
        #expect(self.mail.rig.queue.records.tables.count(of: BounceThrottle.table) == 1)
        #expect(
            self.mail.leaseBounces(after: BounceThrottle.shortestWait) == self.readers.map { [$0] })
    }

    @Test func `an erasure takes only its own address out of the report`() {
        let ids = self.readers.map { self.mail.submitGuessed(to: $0) }
        self.mail.apply(Command(.erase(ErasureStep(self.readers[0], messages: [ids[0]]))))
        let rest = Array(self.readers.dropFirst())
        #expect(self.mail.leaseBounces(after: BounceThrottle.shortestWait) == [rest])
        // While the report is written, the address stays, so that the erasure waits.
        self.mail.apply(Command(.erase(ErasureStep(self.readers[2], messages: [ids[2]]))))
        #expect(
            self.mail.rig.queue.core.envelope(ids[2])?.recipients.first?.address == self.readers[2])
    }
}
