import MailPolicy
import OpenSSL
import Primitives
import SMTP
import Testing

@testable import Reception

@Suite("SCRAM-SHA-256, RFC 7677") struct ScramTests {
    /// The example of RFC 7677 §3.
    @Test func `the published proof is accepted, and no other`() throws {
        let salt = try #require(Base64.decode("W22ZaJ0SNY7soEsUEjb6gQ==".utf8))
        let made = try #require(
            ScramVerifier(password: Array("pencil".utf8), salt: salt, iterations: 4096))
        let verifier = try #require(ScramVerifier(text: made.text))
        let nonce = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
        let exchange = Array(
            ("n=user,r=rOprNGfwEbeRWgbNEkqO,r=\(nonce),s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096,"
                + "c=biws,r=\(nonce)").utf8)
        let proof = try #require(Base64.decode("dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=".utf8))
        #expect(
            verifier.signature(of: exchange, proof: proof).map { Base64.text($0) }
                == "6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=")
        #expect(verifier.signature(of: exchange + [0], proof: proof) == nil)
        #expect(verifier.signature(of: exchange, proof: proof + [0]) == nil)
        #expect(PasswordHash.verify(Array("pencil".utf8), made.text))
        #expect(!PasswordHash.verify(Array("pen".utf8), made.text))
    }

    @Test(
        arguments: [
            ("n,,n=a=2Cb=3D,r=x", "a,b="), ("y,a=u,n=u,r=x,ext=1", "u"), ("n,a=v,n=u,r=x", nil),
            ("p=tls-unique,,n=u,r=x", nil), ("n,,m=x,n=u,r=x", nil), ("n,,n=a=b,r=x", nil),
            ("n,,n=,r=x", nil), ("n,,n=u,r=", nil), ("", nil),
        ] as [(String, String?)])
    func `a first message names one user`(message: String, user: String?) {
        #expect(ScramExchange(Array(message.utf8))?.user == user)
    }
}

@Suite("Lines from Dovecot") struct DovecotLineTests {
    @Test(
        arguments: [
            ("MECH\tscram-sha-256\tmutual-auth", .mechanism("SCRAM-SHA-256")),
            ("MECH\tANONYMOUS\tanonymous", .other), ("MECH\tSCRAM-SHA-1-PLUS", .other),
            ("OK\t7\tuser=a\u{1}tb\t\tx", .answer(request: 7, .user("a\tb"), user: "a\tb")),
            ("OK\t7\tuser=a\tresp=eA==", .answer(request: 7, .user("a"), user: "a", last: [0x78])),
            ("OK\t7\tuser=a\tnologin", .answer(request: 7, .failed, user: "a")),
            ("OK\t7\tuser=a\tproxy\thost=b", .proxied(request: 7, user: "a", last: nil)),
            ("OK\t7\tproxy=y\tuser=a", .proxied(request: 7, user: "a", last: nil)),
            ("OK\t7", .answer(request: 7, .failed, user: nil)),
            ("FAIL\t7\tcode=temp_fail", .answer(request: 7, .unavailable, user: nil)),
            ("CONT\t7\t", .answer(request: 7, .challenge([]), user: nil)), ("CONT\t7\t*", nil),
            ("OK\tx\tuser=a", nil), ("", .other),
        ] as [(String, DovecotLine?)])
    func `only a plain OK with a user signs in`(line: String, meaning: DovecotLine?) {
        #expect(DovecotLine(Array(line.utf8)) == meaning)
    }
}
