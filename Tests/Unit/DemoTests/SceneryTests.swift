import CommandIO
import NIOCore
import Testing

@testable import Demo

@Suite("The demo's scenery")
struct SceneryTests {
    @Test func `the load is at most greylisted, once`() {
        var providers = Providers()
        for number in 0..<1000 {
            let reader = Cast.reader(number)
            guard let reply = providers.refusal(of: reader, from: "127.0.0.11", at: 20) else {
                continue
            }
            #expect(reply.hasPrefix("451 4.7.1 Greylisted"))
            #expect(providers.refusal(of: reader, from: "127.0.0.12", at: 23) == nil)
        }
    }

    @Test func `the block begins and ends, and concerns one address`() {
        var providers = Providers()
        let asked = [(14.0, 1), (15, 1), (15, 0), (50, 1)].map { seconds, address in
            providers.refusal(
                of: "jo@inboxly.example", from: Cast.newsAddresses[address], at: seconds)
        }
        #expect(asked.map { $0 != nil } == [false, true, false, false])
    }

    @Test func `mail that is accepted while the queue is listed is not lost`() {
        let books = SharedLedger(run: 1, terminal: .system)
        func accept(_ id: String) {
            books.note(.accepted(DemoMail(number: books.draw() ?? 0), id: id))
        }
        accept("queued")
        accept("gone")
        let awaited = books.missingIDs
        accept("later")
        books.note(queued: ["queued"], awaited: awaited)
        #expect(books.lost == 1)
    }

    @Test func `a key counts, but no text that contains one`() {
        #expect(DemoRequest(keys: Array("l".utf8)) == .killLeader)
        #expect(DemoRequest(keys: Array("qq\n".utf8)) == .end)
        #expect(DemoRequest(keys: Array("hello".utf8)) == nil)
        #expect(DemoRequest(keys: Array("\u{1B}[Z".utf8)) == nil)
        #expect(DemoRequest(keys: []) == nil)
    }

    @Test func `every name is at 127.0.0.1, and a cut question gets no answer`() {
        let header: [UInt8] = [0, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0]
        let question = header + [2, 0x6D, 0x78, 3, 0x63, 0x6F, 0x6D, 0, 0, 1, 0, 1]
        let answer = DemoDNS().answer(to: ByteBuffer(bytes: question))
        #expect(answer.map { Array($0.readableBytesView.suffix(6)) } == [0, 4, 127, 0, 0, 1])
        for count in question.indices {
            #expect(DemoDNS().answer(to: ByteBuffer(bytes: question.prefix(count))) == nil)
        }
    }
}
