// VectorTests.swift - canonical forms, hashes and signatures against known values.

import DKIM
import Foundation
import OpenSSL
import Primitives
import Synchronization
import TestSupport
import Testing

enum Vectors {
    static let folder = Repository.url("Tests/Unit/DKIMTests/Vectors")

    static func bytes(_ name: String) throws -> [UInt8] {
        Array(try Data(contentsOf: Self.folder.appendingPathComponent(name)))
    }

    static func text(_ name: String) throws -> String {
        String(decoding: try Self.bytes(name), as: UTF8.self)
    }

    static func rows(_ name: String) throws -> [[String]] {
        try Self.text(name).split(separator: "\n").dropFirst()
            .map { $0.components(separatedBy: "\t") }
    }

    /// A JSON string with one character for each byte.
    static func cell(_ text: String) throws -> [UInt8] {
        try JSONDecoder().decode(String.self, from: Data(text.utf8)).unicodeScalars
            .map { UInt8($0.value) }
    }
}

@Suite("DKIM vectors, RFC 6376 §3.4") struct VectorTests {
    private func hash(_ parts: [ArraySlice<UInt8>], isRelaxed: Bool) -> String {
        var hash = BodyHash(isRelaxed: isRelaxed)
        for part in parts { part.withUnsafeBytes { hash.add($0) } }
        return Base64.text(hash.finish())
    }

    @Test func `a body has its hash wherever it is cut`() throws {
        let rows = try Vectors.rows("body.tsv")
        #expect(rows.count > 10)
        for row in rows {
            let body = try Vectors.cell(row[0])
            for first in 0...body.count {
                for second in first...body.count {
                    let parts = [body[..<first], body[first..<second], body[second...]]
                    try #require(self.hash(parts, isRelaxed: false) == row[2], "\(row[0])")
                    try #require(self.hash(parts, isRelaxed: true) == row[4], "\(row[0])")
                }
            }
        }
    }

    @Test func `a long body hashes the same at once as byte by byte`() {
        var generator = Generator(seed: 1)
        let words = ["a", "a longer run of text", " ", "   ", "\t", "\r\n", "\r", "\n", "\0", "é"]
        for _ in 0..<100 {
            let body = (0..<generator.next() % 800).flatMap { _ in
                Array(words[Int(generator.next() % 10)].utf8)
            }
            for isRelaxed in [false, true] {
                let single = self.hash(body.map { [$0] }, isRelaxed: isRelaxed)
                #expect(self.hash([body[...]], isRelaxed: isRelaxed) == single)
            }
        }
    }

    @Test func `threads that share a key make the same signature`() throws {
        let key = try SigningKey.generate(.rsa)
        let digest = SHA256.digest([1]).bytes
        let expected = try key.sign(digest: digest)
        let wrong = Atomic(0)
        DispatchQueue.concurrentPerform(iterations: 500) { _ in
            // An error counts as a wrong signature.
            if (try? key.sign(digest: digest)) != expected { wrong.add(1, ordering: .relaxed) }
        }
        let count = wrong.load(ordering: .relaxed)
        #expect(count == 0)
    }

    @Test func `many empty lines count if text follows`() {
        let body = Array((String(repeating: "\r\n", count: 1000) + "x\r\n").utf8)
        #expect(self.hash([body[...]], isRelaxed: true) == Base64.text(SHA256.digest(body).bytes))
    }

    @Test func `a field has its canonical forms`() throws {
        for row in try Vectors.rows("header.tsv") {
            for (isRelaxed, expected) in [(false, row[1]), (true, row[2])] {
                var out: [UInt8] = []
                SignedHeader.append(try Vectors.cell(row[0]), isRelaxed: isRelaxed, to: &out)
                #expect(try out + [13, 10] == Vectors.cell(expected), "\(row[0])")
            }
        }
    }

    @Test func `each message gives the expected body hash and signature`() throws {
        let rsa = try SigningKey.read(Vectors.text("rfc8463-rsa1024.pkcs8.der.b64"))
        let ed25519 = try SigningKey.read(Vectors.text("rfc8463-ed25519.seed.b64"))
        let names = try FileManager.default.contentsOfDirectory(atPath: Vectors.folder.path)
            .filter { $0.hasSuffix(".eml") }
        #expect(names.count == 17)
        for name in names {
            var body = try Vectors.bytes(name)[...]
            var header = SignedHeader()
            while !header.hasEnded, let byte = body.popFirst() {
                #expect([byte].withUnsafeBytes { header.add($0) } == 1)
            }
            let data = Data(try Vectors.bytes(name.dropLast(3) + "expected.json"))
            let json = try JSONSerialization.jsonObject(with: data) as? [String: Any]
            for signature in try #require(json?["signatures"] as? [[String: Any]]) {
                func tag(_ name: String) -> String { signature[name] as? String ?? "" }
                #expect(self.hash([body], isRelaxed: tag("c").hasSuffix("relaxed")) == tag("bh"))
                let isRelaxed = tag("c").hasPrefix("relaxed")
                var input = header.canonical(
                    tag("h").lowercased().components(separatedBy: ":"), isRelaxed: isRelaxed)
                guard !tag("h").contains("received") else {
                    // We never sign Received. The other fields must come from the bottom up.
                    let all = Base64.decode(tag("signed_headers_canonical_b64").utf8) ?? []
                    let rest = String(decoding: all, as: UTF8.self)
                        .replacing(/(?i)received:.*\r\n/, with: "")
                    #expect(input == Array(rest.utf8))
                    continue
                }
                let field = tag("dkim_signature_field").components(separatedBy: " b=")[0] + " b="
                SignedHeader.append(Array(field.utf8), isRelaxed: isRelaxed, to: &input)
                let key = tag("a") == "rsa-sha256" ? rsa : ed25519
                let made = try key.sign(digest: SHA256.digest(input).bytes)
                #expect(Base64.text(made) == tag("b"), "\(name) \(tag("h"))")
            }
        }
    }
}
