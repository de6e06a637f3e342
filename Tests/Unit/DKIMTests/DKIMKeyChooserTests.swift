// DKIMKeyChooserTests.swift - which key signs, as records come and go.

import DKIM
import OpenSSL
import Primitives
import Testing

@Suite("The choice of keys") final class DKIMKeyChooserTests {
    private var chooser = DKIMKeyChooser()
    private var list: [DatedKey] = []
    private let fits = KeyRecord.fits(isTesting: false)

    /// Each key is newer than those before it.
    @discardableResult
    private func add(
        _ domain: String, _ selector: String, _ record: KeyRecord?, _ kind: PublicKey.Kind = .rsa
    ) throws -> KnownKey {
        let name = try #require(KeyName(domain: domain, selector: selector))
        let key = KnownKey(name, kind: kind, fingerprint: [UInt8(self.list.count)])
        self.list.append(DatedKey(key, time: WallTime(milliseconds: Int64(self.list.count))))
        let keys = DatedKey.newestFirst(try DatedKey.decode(DatedKey.encode(self.list))).map(\.key)
        self.chooser.stored = { name in
            keys.filter { $0.name.domain == name }.map(StoredKey.init(fileOf:))
        }
        self.chooser.learn(record, of: key, at: .zero)
        return key
    }

    private func choice(_ domain: String? = "a.example", signedBy: [KeyName] = []) -> String {
        self.chooser.choose(for: Author(domain: domain, signedBy: signedBy)).text
    }

    @Test func `a new key signs once its record fits`() throws {
        #expect(self.choice() == "no_key")
        let old = try self.add("a.example", "old", .missing)
        #expect(self.choice() == "no_record")
        self.chooser.learn(.differs(""), of: old, at: .zero)
        #expect(self.choice() == "record_differs")
        self.chooser.learn(self.fits, of: old, at: .zero)
        let new = try self.add("a.example", "new", .missing)
        #expect(self.choice() == "a.example/old")
        self.chooser.learn(self.fits, of: new, at: .zero)
        #expect(self.choice() == "a.example/new")
    }

    @Test func `a signature that an account's message brings replaces none of ours`() throws {
        let key = try self.add("a.example", "s", self.fits)
        let author = Author(domain: "a.example", signedBy: [key.name])
        #expect(self.chooser.choose(for: author).keys == [])
        #expect(self.chooser.choose(for: author, accountKeys: [key]).keys == [key])
    }

    @Test func `a fault of the DNS does not stop signing, but a revocation does`() throws {
        let old = try self.add("a.example", "old", nil)
        let new = try self.add("a.example", "new", nil)
        #expect(self.choice() == "a.example/old")
        self.chooser.learn(.missing, of: old, at: .zero)
        for record in [self.fits, nil, .missing] {
            self.chooser.learn(record, of: new, at: .zero)
            #expect(self.choice() == "a.example/new")
        }
        self.chooser.learn(.differs("revoked"), of: new, at: .zero)
        #expect(self.choice() == "record_differs")
    }

    @Test func `mail waits only for a lookup that may add a signature`() throws {
        let key = try self.add("a.example", "s", .missing)
        func due(_ age: Duration) -> [Bool] {
            self.chooser.due(for: Author(domain: "a.example"), at: Instant.zero + age).map(
                \.isAwaited)
        }
        #expect(due(.seconds(4)) == [] && due(.seconds(5)) == [true])
        self.chooser.learn(nil, of: key, at: .zero)
        #expect(due(.seconds(5)) == [false] && due(.seconds(65)) == [true])
        self.chooser.learn(self.fits, of: key, at: .zero)
        #expect(due(.seconds(299)) == [] && due(.seconds(300)) == [false])
        try self.add("a.example", "next", .missing)
        #expect(due(.seconds(5)) == [false])
    }

    @Test func `the nearest parent with a usable key signs`() throws {
        try self.add("a.example", "s", self.fits)
        try self.add("b.a.example", "s", self.fits)
        try self.add("c.b.a.example", "s", .missing)
        #expect(self.choice("c.b.a.example") == "b.a.example/s")
        #expect(self.choice("nota.example") == "no_key")
        self.chooser.checksRecords = false
        #expect(self.choice("c.b.a.example") == "c.b.a.example/s")
    }

    @Test func `Ed25519 never signs alone`() throws {
        try self.add("a.example", "e", self.fits, .ed25519)
        #expect(self.choice() == "no_rsa_key")
        try self.add("a.example", "r", self.fits)
        #expect(self.choice() == "a.example/r,a.example/e")
    }

    @Test func `the own domain signs besides, and no key signs twice`() throws {
        self.chooser.own = "own.example"
        try self.add("own.example", "o", self.fits)
        let key = try self.add("a.example", "s", self.fits)
        #expect(self.choice() == "a.example/s,own.example/o")
        #expect(self.choice("x.example") == "no_key,own.example/o")
        #expect(self.choice(nil) == "no_from,own.example/o")
        #expect(self.choice("sub.own.example") == "own.example/o")
        #expect(self.choice(signedBy: [key.name]) == "already_signed,own.example/o")
    }

    @Test func `a record fits only if verifiers can use it`() throws {
        let own = try SigningKey.read(Vectors.text("rfc8463-rsa1024.pkcs8.der.b64")).publicKey
        let name = try #require(KeyName(domain: "a.example", selector: "s"))
        let key = KnownKey(name, kind: .rsa, fingerprint: own.fingerprint)
        let value = KeyRecord.value(for: own)
        let bare = "p=" + Base64.text(Array(own.bytes.dropFirst(22)))
        for text in [value, bare, value + " ; h=sha1:sha256; s=email; t=s;"] {
            #expect(KeyRecord([text, "v=spf1 -all"], for: key) == self.fits)
        }
        #expect(KeyRecord([value + "; t=s:y"], for: key) == .fits(isTesting: true))
        #expect(KeyRecord(["v=spf1 -all"], for: key) == .missing)
        let other = KeyRecord.value(for: try SigningKey.generate(.rsa).publicKey)
        let (head, tail) = (String(other.prefix(255)), String(other.dropFirst(255)))
        let cut = "p= is cut off or damaged; enter a long value as several strings of one record"
        let quoted = "the record's text has quotes or backslashes; enter it without them"
        let wrong: [([String], String)] = [
            ([other], "the record has another key"), ([value, other], "there are several records"),
            ([String(other.prefix(300))], "p= is cut off or damaged"),
            ([head], cut), ([head, tail], cut),
            (["\(value.prefix(100))\" \"\(value.dropFirst(100))"], quoted),
            (["\"\(value)\""], quoted), (["v=DKIM1\\; " + bare], quoted),
            (
                ["v=DKIM1; p="],
                "p= is empty: a wildcard answers for the name, or the key is revoked"
            ),
            ([value + "; h=sha1"], "h= does not allow sha256"),
            ([value + "; s=tlsrpt"], "s= does not allow email"),
            ([bare + "; k=ed25519"], "the record lacks k=rsa"),
            ([bare + "; v=DKIM1"], "the record does not begin with v=DKIM1"),
        ]
        for (texts, why) in wrong { #expect(KeyRecord(texts, for: key) == .differs(why)) }
    }
}
