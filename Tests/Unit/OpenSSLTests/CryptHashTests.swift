import OpenSSL
import Testing

@Suite("Password hashes of other programs")
struct CryptHashTests {
    private static let bcrypt = "$2y$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW"
    private static let sha512 =
        "$6$salt$egUxKNxDs8kPfh8iPMNcosMhb2eWah6d3R44JDm5Rj"
        + "/j/XWR5E33QPd0YmHXoDHOIDR6kL5D3JcQcz0O8FHE00"
    private static let sha256 = "$5$rounds=1000$salt$CCvcOM6b7TEJDPb37Aec/9UpOg4QhPNAxPpL9ZzjTB7"

    @Test(arguments: [
        bcrypt, sha512, sha256, "{BLF-CRYPT}" + bcrypt, "{sha512-crypt}" + sha512,
        sha512 + ":1000:1000:Ann Lee:/home/ann::userdb_quota_rule=*:storage=1G",
    ])
    func `only the right password matches`(hash: String) {
        #expect(PasswordHash.fault(of: hash) == nil)
        #expect(PasswordHash.verify(Array("secret".utf8), hash))
        for wrong in ["Secret", "secret\0x"] {
            #expect(!PasswordHash.verify(Array(wrong.utf8), hash))
        }
    }

    @Test(
        arguments: [
            ("secret", .unknownScheme), ("$apr1$salt$hash", .unknownScheme),
            (String(sha512.dropLast()), .damaged), (bcrypt + "x", .damaged),
            ("{SCRAM-SHA-256}4096,c2FsdA", .damaged), ("!" + sha512, .locked),
            (sha512 + "::::::nologin", .restricted),
            (sha512 + "::::::userdb_uid=1 allow_nets=::1", .restricted),
        ] as [(String, PasswordHash.Fault)])
    func `a hash that cannot work has its reason`(hash: String, fault: PasswordHash.Fault) {
        #expect(PasswordHash.fault(of: hash) == fault)
        #expect(!PasswordHash.verify(Array("secret".utf8), hash))
    }

    @Test func `the cost has a limit`() {
        #expect(PasswordHash.isValid(Self.bcrypt.replacing("$04$", with: "$14$")))
        #expect(!PasswordHash.isValid(Self.bcrypt.replacing("$04$", with: "$15$")))
        #expect(PasswordHash.isValid(Self.sha256.replacing("=1000$", with: "=1000000$")))
        #expect(!PasswordHash.isValid(Self.sha256.replacing("=1000$", with: "=1000001$")))
    }

    @Test func `a password may have 256 bytes, not 257`() {
        // bcrypt reads only the first 72 bytes, so one hash fits both lengths.
        let hash = "$2y$04$abcdefghijklmnopqrstuuBzzIgyKkz7xMWYSzkIjUSnxEQFQ0WNe"
        #expect(PasswordHash.verify([UInt8](repeating: 0x61, count: 256), hash))
        #expect(!PasswordHash.verify([UInt8](repeating: 0x61, count: 257), hash))
    }
}
