import NIOCore
import Primitives
import QueueModel
import Testing

@testable import Feedback

@Suite("Tokens and links")
struct TokenTests {
    private static let time = WallTime(milliseconds: 1_800_000_000_000)
    private let key = FeedbackKey(FeedbackSecret(Array(0..<32)))
    private var copy = Addressee(
        message: QueueID(session: SessionID(raw: 300), sequence: 5), recipient: 2,
        account: .customer("shop", createdIndex: 7), address: "Jo@far.example")

    init() { (self.copy.list, self.copy.sender) = ("news", "ann@shop.example") }

    private func token(_ copy: Addressee) -> String {
        var out = ByteBuffer()
        FeedbackTokenWriter(self.key).writeToken(of: copy, at: Self.time, to: &out)
        return String(buffer: out)
    }

    /// Made with the `openssl` command and Python. Mail that has left must stay readable.
    @Test func `the formats never change`() {
        let sealed =
            "qn7e32vi55wqxlyqnocxfwf4ft75rzm56cazruli5v6ryc3brdq3xvcdhos3566mprbdnvtyx57ihad6zbxbx"
            + "zvz3llfxbbkygv343rssnoj4dnhv2ifoggq4i"
        #expect(self.token(self.copy) == "bvqbakaqa2jeww2mfs7innlcwh2css5dtwernatg4kq")
        let writer = FeedbackTokenWriter(self.key)
        for _ in 0..<2 { #expect(String(buffer: writer.sealed(self.copy)) == sealed) }
        #expect(self.key.addressee(sealed.uppercased().utf8) == self.copy)
    }

    @Test func `a token fits only its address and its account, in any case`() throws {
        let token = try #require(self.key.token(self.token(self.copy).uppercased().utf8))
        #expect(token.message == self.copy.message && token.recipient == 2)
        #expect(token.issuedAt == Self.time)
        #expect(self.key.fits(token, address: "JO@FAR.example", of: self.copy.account))
        #expect(!self.key.fits(token, address: "al@far.example", of: self.copy.account))
        for other in [AccountID.customer("shop", createdIndex: 8), .own("shop"), .noAccount] {
            #expect(!self.key.fits(token, address: self.copy.address, of: other))
        }
    }

    @Test func `no changed letter, cut or other secret is accepted`() {
        let token = Array(self.token(self.copy).utf8)
        let link = Array(FeedbackTokenWriter(self.key).sealed(self.copy).readableBytesView)
        for text in [token, link] {
            var damaged = text.indices.map { Array(text[..<$0]) } + [text + [0x61]]
            for place in text.indices {
                for letter in "abcdefghijklmnopqrstuvwxyz234567-".utf8 where letter != text[place] {
                    damaged.append(text[..<place] + [letter] + text[(place + 1)...])
                }
            }
            #expect(!damaged.contains { self.key.token($0) != nil })
            #expect(!damaged.contains { self.key.addressee($0) != nil })
        }
        let other = FeedbackKey(FeedbackSecret(Array(1...32)))
        #expect(other.token(token) == nil && other.addressee(link) == nil)
    }

    @Test func `a new secret of tokens ends tokens and header fields, but no link`() {
        let next = FeedbackKey(FeedbackSecret(Array(0..<32)), tokens: FeedbackSecret(Array(1...32)))
        let old = Array(FeedbackTokenWriter(self.key).sealed(self.copy).readableBytesView)
        let new = String(buffer: FeedbackTokenWriter(next).sealed(self.copy))
        #expect(next.token(self.token(self.copy).utf8) == nil)
        #expect(next.addressee(old) == self.copy && next.addressee(inField: old) == nil)
        #expect(next.addressee(inField: Array(new.uppercased().utf8)) == self.copy)
    }

    @Test func `values that no message can have are refused, though they are sealed`() {
        var copies = [Addressee](repeating: self.copy, count: 4)
        copies[0].list = "no list"
        copies[1].recipient = .max
        copies[2].address = String(repeating: "a", count: 601)
        copies[3].account = .own(copies[2].address)
        for copy in copies {
            #expect(
                self.key.addressee(FeedbackTokenWriter(self.key).sealed(copy).readableBytesView)
                    == nil)
        }
        #expect(self.key.token(self.token(copies[1]).utf8) == nil)
    }

    @Test func `the ids of a restored cluster fit an address, and all fit the header`() {
        var copy = self.copy
        copy.message = QueueID(session: SessionID(raw: 1 << 56 - 1), sequence: 1 << 42 - 1)
        copy.recipient = 29_999
        #expect(self.token(copy).utf8.count == ReportToken.bytesMax)
        copy.message = QueueID(session: SessionID(raw: .max), sequence: .max)
        #expect(self.key.token(self.token(copy).utf8)?.message == copy.message)
    }

    @Test func `a token's time stays for retries, and follows mail that waits long`() throws {
        let (day, lifetime) = (Duration.seconds(86_400), Duration.seconds(64 * 86_400))
        func time(after wait: Duration) -> WallTime {
            ReportToken.time(acceptedAt: Self.time, now: Self.time + wait, lifetime: lifetime)
        }
        #expect(time(after: day * 7) == Self.time)
        #expect(time(after: day * 100) == Self.time + day * 96)
        let token = try #require(self.key.token(self.token(self.copy).utf8))
        #expect(!token.hasExpired(at: Self.time + lifetime, lifetime: lifetime))
        #expect(token.hasExpired(at: Self.time + lifetime + .seconds(1), lifetime: lifetime))
    }
}
