// SignatureTests.swift - Signature Version 4, against a signature that botocore has made.

import OpenSSL
import Primitives
import SES
import Testing

@Suite("AWS Signature Version 4") struct SignatureTests {
    private static let signedAt = WallTime(milliseconds: 1_767_225_600_000)
    private static let authorization =
        "AWS4-HMAC-SHA256 Credential=KEY/20260101/eu-west-1/ses/aws4_request, "
        + "SignedHeaders=host;x-amz-date, "
        + "Signature=6455f645b0b5c15221b83d5fab7e41bd91293eb9a2c4e10f7ba7752d4f97c180"

    private func head(
        _ address: String = "a%2Bb%40example.org", host: String = "127.0.0.1:8025",
        authorization: String = Self.authorization
    ) -> SignedHead {
        SignedHead(
            method: "GET", path: "/v2/email/suppression/addresses/" + address, query: [],
            fields: [
                ("x-amz-date", "20260101T000000Z"), ("host", host), ("user-agent", "unsigned"),
                ("authorization", authorization),
            ])
    }

    private func fits(
        _ head: SignedHead, secret: String = "made-up-secret", body: [UInt8] = []
    ) throws -> Bool {
        let signature = try SignatureV4(head, now: Self.signedAt)
        return signature.signs(
            head, bodyHash: SHA256.digest(body).hex,
            signingKey: signature.signingKey(secret: Array(secret.utf8)))
    }

    private func cause(_ head: SignedHead, after seconds: Int = 0) -> SESError.Cause? {
        do {
            _ = try SignatureV4(head, now: Self.signedAt + .seconds(seconds))
            return nil
        } catch {
            return error.cause
        }
    }

    @Test func `a signature fits only its secret, path, host and body`() throws {
        #expect(try self.fits(self.head()))
        #expect(try !self.fits(self.head(), secret: "another"))
        #expect(try !self.fits(self.head(), body: [0]))
        #expect(try !self.fits(self.head("b%40example.org")))
        #expect(try !self.fits(self.head(host: "127.0.0.1")))
    }

    @Test func `a proxy may decode the path, and replace the host of the public URL`() throws {
        let arrived = self.head("a+b@example.org", host: "node-a")
        #expect(try arrived.beforeProxy(url: "http://127.0.0.1:8025/").contains { try fits($0) })
        #expect(try !arrived.beforeProxy(url: nil).contains { try fits($0) })
    }

    @Test func `clocks may differ by 15 minutes and no more`() {
        let causes = [-901, -900, 900, 901].map { self.cause(self.head(), after: $0) }
        #expect(causes == [.wrongSignature, nil, nil, .wrongSignature])
    }

    @Test func `a scope of another day, or an unsigned host, is refused at once`() {
        func cause(_ old: String, _ new: String) -> SESError.Cause? {
            self.cause(self.head(authorization: Self.authorization.replacing(old, with: new)))
        }
        func names(_ count: Int) -> String { (2..<count).map { "n\($0);" }.joined() + "host;" }
        #expect(cause("20260101", "20251231") == .wrongSignature)
        #expect(cause("/ses/", "/email/") == nil)
        #expect(cause("/ses/", "/\(String(repeating: "s", count: 65))/") == .malformedSignature)
        #expect(cause("host;", "") == .malformedSignature)
        #expect(cause("host;", names(64)) == nil)
        #expect(cause("host;", names(65)) == .malformedSignature)
        #expect(cause("eu-west-1", String(repeating: "r", count: 64)) == nil)
        #expect(cause("eu-west-1", String(repeating: "r", count: 65)) == .malformedSignature)
    }

    @Test func `a cached key serves no other scope`() throws {
        let (cache, now) = (SigningKeyCache(), Self.signedAt)
        let other = Self.authorization.replacing("eu-west-1", with: "us-east-1")
        cache.keep([1], for: try SignatureV4(self.head(), now: now))
        #expect(cache[try SignatureV4(self.head(), now: now)] == [1])
        #expect(cache[try SignatureV4(self.head(authorization: other), now: now)] == nil)
    }
}
