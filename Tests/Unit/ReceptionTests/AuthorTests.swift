// AuthorTests.swift - an account with `from` names no other author, however a program reads it.

import Foundation
import MailPolicy
import NIOCore
import Primitives
import SMTP
import Settings
import TestSupport
import Testing

/// Judges headers for an account that may send from shop.example and its subdomains.
private struct Judge {
    let account: Account

    init() throws {
        var shop = Settings.Account()
        (shop.name, shop.options.users, shop.options.from) = (
            "shop", ["u"], ["shop.example", "*.shop.example"]
        )
        var settings = Settings()
        settings.accounts = [shop]
        let user = Principal(smtp: Caller(Principal.localAddress), user: "u", isTrusted: false)
        self.account = try #require(AdmissionPolicy(settings).identified(user).account)
    }

    func refusal(_ header: String, pieceBytes: Int = .max) throws -> String? {
        var check = try #require(AuthorCheck(self.account))
        var rest = ByteBuffer(string: header + "\r\n\r\nFrom: body@bank.example\r\n")
        while rest.readableBytes > 0,
            let piece = rest.readSlice(length: min(pieceBytes, rest.readableBytes))
        {
            check.scan(piece)
        }
        return check.refusal?.summary
    }
}

@Suite("Authors of an account with from") struct AuthorTests {
    @Test(arguments: [
        "a@shop.example", "<a@shop.example>", "Shop Inc. < a+b=c@SHOP.example. >",
        "\"Doe, Jo\" <a@shop.example>", "\"Jo \\\"J\\\" Doe\" <a@shop.example>",
        "\"Jo (jo@home.example) via Shop\"\r\n <a@shop.example>",
        "a@shop.example (jo@home.example)",
        "Cron (daily (new)) <a@shop.example>", "a@shop.example <a@shop.example>",
        "Shop a@shop.example",
        "\"jo doe\"@shop.example", "Team: a@shop.example, b@eu.shop.example;", "a@shop.example,",
        "[Shop] News <a@shop.example>", "Jörg <jörg@bücher.shop.example>",
        "=?UTF-8?Q?Doe=2C_J=C3=B6rg_=40_Shop?=\r\n =?utf-8?b?SsO2cmc=?= <a@shop.example>",
        "=?iso-8859-1?q?J=F6rg_=28j=40shop=2Eexample=29?= <a@shop.example>",
        // Its Japanese bytes read `@h@8>.;3`.
        "=?ISO-2022-JP?B?GyRCQGhAOD4uOzMbKEI=?= <a@shop.example>",
        "=?ISO-2022-JP?Q?=1B$B=40h6.=3B3=1B=28B?= <a@shop.example>",
    ])
    func `usual ways to write the account's own address pass`(value: String) throws {
        #expect(try Judge().refusal("From: \(value)") == nil)
    }

    @Test(arguments: [
        ("boss@bank.example <>", "domain|address"), ("boss@bank.example:;", "@ outside"),
        ("boss@bank.example a@shop.example", "@ outside"), ("Nobody:;", "without an address"),
        ("boss@bank.example <a@shop.example>", "domain bank.example"),
        ("Jo @ Bank <a@shop.example>", "@ outside"), ("", "without an address"),
        ("\"boss@bank.example\"", "without an address"), ("(boss@bank.example)", "without an"),
        ("=?utf-8?q?boss=40bank.example?=", "without an address"),
        ("Doe, Jo <a@shop.example>", "needs quotes"), ("a@shop.example .bank.example", "after its"),
        ("<a@shop.example> <boss@bank.example>", "after its"),
        ("<a@shop.example> boss@bank.example", "after its"),
        ("\"Jo <a@shop.example>", "unbalanced"), ("(Jo <a@shop.example>", "unbalanced"),
        ("Jo <a@shop.example", "unbalanced"), ("Jo) <a@shop.example>", "unbalanced"),
        ("<@bank.example:a@shop.example>", "several ways"),
        ("boss@bank.example@shop.example", "several ways"),
        ("\"boss@bank.example\"@shop.example", "several ways"),
        ("=?utf-8?q?boss=40bank.example=00?=@shop.example", "several ways"),
        ("<boss@bank.example(x).shop.example>", "no valid domain"),
        ("<boss@bank.example\u{A0}.shop.example>", "no valid domain"),
        ("Jo\0 <a@shop.example>", "control"), ("Jo\r<a@shop.example>", "control"),
        ("\"<boss@bank.example>\" <a@shop.example>", "domain bank.example"),
        ("\"x\\\" boss@bank.example \\\"\" <a@shop.example>", "domain bank.example"),
        ("\"boss@bank.example\r\n \" <a@shop.example>", "domain bank.example"),
        ("(\r\n boss@bank.example) <a@shop.example>", "domain bank.example"),
        ("((x) boss@bank.example) <a@shop.example>", "domain bank.example"),
        ("\"boss@bank.example\" a@shop.example", "domain|no valid"),
        ("\"boss@bank.example\": a@shop.example;", "domain bank.example"),
        ("=?utf-8?b?Ym9zc0BiYW5rLmV4YW1wbGU=?= <a@shop.example>", "domain bank.example"),
        ("=?utf-8?q?boss=40?= =?utf-8?q?bank.example?= <a@shop.example>", "domain bank.example"),
        ("=?utf-8?q?boss=40_=28x=29_bank_.example?= <a@shop.example>", "domain bank.example"),
        ("=?iso-2022-jp?q?boss=40=1B=28Bbank.example?= <a@shop.example>", "domain bank.example"),
        ("=?utf-8?q?x=0AFrom=3A_x?= <a@shop.example>", "control"),
        ("=?utf-7?q?boss+AEA-bank.example?= <a@shop.example>", "encoded word"),
        ("=?utf-8?b?Ym9z!c0BiYW5rLmV4YW1wbGU=?= <a@shop.example>", "encoded word"),
    ])
    func `what a program could read as another author is refused`(value: String, why: String) throws
    {
        let refusal = try #require(try Judge().refusal("From: \(value)"))
        #expect(refusal.hasPrefix("550 5.7.1 Header From "))
        #expect(why.split(separator: "|").contains { refusal.contains($0) }, "\(refusal)")
    }

    @Test(arguments: [
        ("Sender: boss@bank.example", false), ("resent-FROM: boss@bank.example", false),
        ("Resent-Sender: boss@bank.example", false), ("Author: boss@bank.example", false),
        ("From\r\n : boss@bank.example", false), ("From\0: boss@bank.example", false),
        ("\u{B}From: boss@bank.example", false), ("\u{FEFF}From: boss@bank.example", false),
        (", boss@bank.example", false), ("and so: boss@bank.example", false),
        ("X: y\r\n \r\nFrom: boss@bank.example", false), ("X: y\nFrom: boss@bank.example", false),
        ("Sender: b@shop.example", true), ("Sender: ", true), ("Reply-To: b@bank.example", true),
        ("To : b@bank.example", true), ("X-Sender: b@bank.example", true),
        ("DKIM-Signature: h=\r\n from:to; i=@bank.example", true),
    ])
    func `every line that may name an author is judged`(line: String, isAllowed: Bool) throws {
        let refusal = try Judge().refusal("From: a@shop.example\r\n\(line)")
        #expect((refusal == nil) == isAllowed, "\(refusal ?? "")")
    }
}

@Suite("Authors, with random fields") struct AuthorPropertyTests {
    private static let rounds = Campaign.fuzzRounds(5000)
    private static let pieces = [
        "a@shop.example", "<a@shop.example>", "boss@bank.example", "<boss@bank.example>", "Jo",
        "bank.example", "@", " ", " ", "\r\n ", "\"", "\"", "(", ")", "\\", "<", ">", ",", ":", ";",
        "[", "]", ".", "\0", "=?utf-8?q?", "?=", "=40", "=22", "=?utf-8?q?boss=40bank.example?=",
    ]

    /// Few random texts pass, so most of them stand where a name or a comment does.
    private func value(_ dice: inout Generator) -> String {
        let noise = (0...dice.below(6)).map { _ in Self.pieces[dice.below(Self.pieces.count)] }
        let (before, after) = [
            ("", ""), ("", " <a@shop.example>"), ("\"", "\" <a@shop.example>"),
            ("(", ") a@shop.example"), ("a@shop.example (", ")"), ("<a@shop.example>", ""),
        ][dice.below(6)]
        return before + noise.joined() + after
    }

    /// The addresses that a simple program finds, which may lack escapes or nested comments.
    private func addresses(in value: String, escapes: Bool, nests: Bool) -> [String] {
        var (bare, isQuoted, isEscaped, depth) = ("", false, false, 0)
        for letter in value.replacing("\r\n", with: "") {
            if isEscaped {
                isEscaped = false
            } else if letter == "\\", escapes {
                isEscaped = true
            } else if letter == "\"", depth == 0 {
                isQuoted.toggle()
            } else if letter == "(", !isQuoted {
                depth = nests ? depth + 1 : 1
            } else if letter == ")", !isQuoted {
                depth = max(0, depth - 1)
            } else if !isQuoted, depth == 0 {
                bare.append(letter)
            }
        }
        return bare.split { "<>,;:".contains($0) }.map { $0.filter { $0 != " " } }
    }

    private func decoded(_ value: String) -> String {
        [("=?utf-8?q?", ""), ("?=", ""), ("=40", "@"), ("=22", "\"")]
            .reduce(value) { $0.replacing($1.0, with: $1.1) }
    }

    /// As the signer reads it.
    private func signedAddresses(in value: String) -> [String] {
        Array(value.utf8).withUnsafeBytes { bytes in
            var (spans, found) = (AddressSpans(bytes), [String]())
            while let span = spans.next() {
                found.append(String(decoding: bytes[span], as: UTF8.self))
            }
            return found
        }
    }

    @Test func `no reader finds another domain in a field that passes`() throws {
        let judge = try Judge()
        var (dice, passed) = (Generator(seed: 5322), 0)
        for _ in 0..<Self.rounds {
            let value = self.value(&dice)
            let refusal = try judge.refusal("From: \(value)")
            #expect(try judge.refusal("From: \(value)", pieceBytes: 1 + dice.below(7)) == refusal)
            guard refusal == nil else { continue }
            passed += 1
            var found = self.signedAddresses(in: value)
            #expect(found.contains { $0.contains("@shop.example") }, "\(value.debugDescription)")
            // The first angle brackets, wherever they are.
            found += value.split(separator: "<", omittingEmptySubsequences: false).dropFirst()
                .prefix(1).map { String($0.prefix { $0 != ">" }) }
            for text in value.contains("=?") ? [value, self.decoded(value)] : [value] {
                for (escapes, nests) in [(true, true), (true, false), (false, true)] {
                    found += self.addresses(in: text, escapes: escapes, nests: nests)
                }
            }
            #expect(!found.contains { $0.contains("@bank.example") }, "\(value.debugDescription)")
        }
        #expect(passed >= Self.rounds / 20, "too few fields pass to show anything")
    }

    @Test func `a well-formed list passes exactly if all its addresses are the account's`() throws {
        let judge = try Judge()
        let names = ["", "Jo Doe ", "\"Doe, Jo\" ", "=?utf-8?q?J=C3=B6?= ", "(a (b)) ", "J.\r\n\t"]
        let domains = ["shop.example", "EU.Shop.example", "bank.example", "shop.example.org"]
        var dice = Generator(seed: 6854)
        for _ in 0..<Self.rounds / 5 {
            let chosen = (0...dice.below(3)).map { _ in
                dice.below(dice.chance(permille: 700) ? 2 : 4)
            }
            let list = chosen.map { "\(names[dice.below(names.count)])<a.b@\(domains[$0])>" }
            let value = list.joined(separator: dice.chance(permille: 500) ? "," : ",\r\n ")
            let refusal = try judge.refusal("From: \(value)")
            #expect((refusal == nil) == chosen.allSatisfy { $0 < 2 }, "\(value.debugDescription)")
        }
    }
}
