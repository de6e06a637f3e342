// SignatureV4.swift - reads and checks the signature with which AWS SDKs prove a key's secret.
//
// An AWS SDK never sends its secret. It derives a signing key from the secret and a scope, such as
// `20260101/eu-west-1/ses/aws4_request`. With that key, it computes an HMAC over the method, the
// path, the query, selected header fields and the body's hash. `signs` repeats that computation.
//
// `init` checks everything that needs neither the secret nor the body, so a malformed request is
// refused before its body is read. The request's time must be within 15 minutes of the node's
// clock. Any region and service are accepted, because small clients derive both from the host name.
//
// Standard  AWS Signature Version 4, in the field Authorization.
// See       Docs/Internals/Reception.md#ses.

package import API
import OpenSSL
package import Primitives

/// What a signature covers of a request, apart from its body.
package struct SignedHead: Sendable {
    package var method: String
    /// The path is still percent-encoded, as the client sent it.
    package var path: String
    package var query: [Parameter]
    /// The fields' names are in lower case.
    package var fields: [Parameter]

    package init(method: String, path: String, query: [Parameter], fields: [Parameter]) {
        (self.method, self.path, self.query, self.fields) = (method, path, query, fields)
    }

    package subscript(name: String) -> String? { self.fields.first { $0.name == name }?.value }

    /// Returns the heads that the client may have sent before a proxy changed Host or the path.
    ///
    /// - Parameter url: `api.url`.
    package func beforeProxy(url: String?) -> [Self] {
        var heads = ["host", "x-forwarded-host"].compactMap { self[$0] }
            .map { self.sent(to: $0, below: "") }
        let parts = (url ?? "").split(separator: "/").dropFirst()
        if let host = parts.first {
            let prefix = parts.dropFirst().map { "/" + $0 }.joined()
            heads.append(self.sent(to: String(host), below: prefix))
        }
        return heads
    }

    private func sent(to host: String, below prefix: String) -> Self {
        var head = self
        head.fields = self.fields.filter { $0.name != "host" } + [("host", host)]
        head.path =
            prefix
            + self.path.split(separator: "/", omittingEmptySubsequences: false)
            .map { percentEncoded(percentDecoded($0)) }.joined(separator: "/")
        return head
    }
}

package struct SignatureV4: Sendable {
    package enum Limit {
        /// The client's clock may differ from ours by this much.
        package static let skew = Duration.seconds(15 * 60)
        /// The size limit of the region, and of the service.
        package static let scopeNameBytes = 64
        package static let signedFields = 64
    }

    private static let algorithm = "AWS4-HMAC-SHA256"

    package let keyID: String
    /// `DAY/REGION/ses/aws4_request`.
    package let scope: String
    private let stamp: String
    private let names: [String]
    private let digits: [UInt8]

    package init(_ head: SignedHead, now: WallTime) throws(SESError) {
        guard let field = head["authorization"] else {
            throw SESError(.unsigned, "the request has no Authorization field; use an AWS SDK")
        }
        let words = field.utf8.split { $0 == 0x20 || $0 == UInt8(ascii: ",") }
        func part(_ prefix: String) -> Substring.UTF8View? {
            words.first { $0.starts(with: prefix.utf8) }?.dropFirst(prefix.utf8.count)
        }
        guard words.count == 4, words[0].elementsEqual(Self.algorithm.utf8),
            let credential = part("Credential=")?.texts(between: "/"), credential.count == 5,
            let names = part("SignedHeaders=")?.texts(between: ";"), let digits = part("Signature=")
        else {
            throw Self.malformed(
                "Authorization takes \(Self.algorithm) with Credential, SignedHeaders and Signature"
            )
        }
        guard credential[2...3].allSatisfy({ $0.utf8.count <= Limit.scopeNameBytes }),
            credential[4] == "aws4_request"
        else { throw Self.malformed("Credential takes KEY/DAY/REGION/ses/aws4_request") }
        guard names.contains("host"), names.contains("x-amz-date"),
            names.count <= Limit.signedFields, Set(names).count == names.count
        else {
            throw Self.malformed(
                "SignedHeaders takes up to \(Limit.signedFields) different names, among them host "
                    + "and x-amz-date")
        }
        (self.keyID, self.scope) = (credential[0], credential[1...].joined(separator: "/"))
        (self.stamp, self.names, self.digits) = (head["x-amz-date"] ?? "", names, Array(digits))
        try Self.check(stamp: self.stamp, day: credential[1], now: now)
    }

    private static func malformed(_ message: String) -> SESError {
        SESError(.malformedSignature, message)
    }

    private static func check(stamp: String, day: String, now: WallTime) throws(SESError) {
        var spelled = Array(stamp.utf8)
        guard spelled.count == 16 else { throw Self.malformed("X-Amz-Date takes YYYYMMDDThhmmssZ") }
        for (index, sign) in zip([13, 11, 6, 4], "::--".utf8) { spelled.insert(sign, at: index) }
        guard let time = WallTime(rfc3339: String(decoding: spelled, as: UTF8.self)) else {
            throw Self.malformed("X-Amz-Date takes YYYYMMDDThhmmssZ")
        }
        guard stamp.utf8.prefix(8).elementsEqual(day.utf8) else {
            throw SESError(.wrongSignature, "the day in Credential is not that of X-Amz-Date")
        }
        guard now - time > Limit.skew || time - now > Limit.skew else { return }
        // Some SDKs correct their clock when they read these first words.
        let verdict = time < now ? "Signature expired" : "Signature not yet current"
        throw SESError(
            .wrongSignature,
            "\(verdict): X-Amz-Date is \(stamp), more than 15 minutes from \(now.rfc3339)")
    }

    /// Derives the signing key, which is the same for all requests of an API key in one scope.
    package func signingKey(secret: [UInt8]) -> [UInt8] {
        self.scope.utf8[...].texts(between: "/").reduce(Array("AWS4".utf8) + secret) {
            HMACSHA256.authenticate(Array($1.utf8), key: $0).bytes
        }
    }

    /// Compares in constant time.
    ///
    /// - Parameter bodyHash: SHA-256, in hexadecimal digits.
    package func signs(_ head: SignedHead, bodyHash: String, signingKey: [UInt8]) -> Bool {
        let request = SHA256.digest(self.canonical(head, bodyHash: bodyHash)).hex
        let text = "\(Self.algorithm)\n\(self.stamp)\n\(self.scope)\n\(request)"
        let expected = HMACSHA256.authenticate(Array(text.utf8), key: signingKey).hex
        return Secrets.equal(Array(expected.utf8), self.digits)
    }

    private func canonical(_ head: SignedHead, bodyHash: String) -> [UInt8] {
        // The path is encoded a second time: `%40` becomes `%2540`.
        let path = head.path.utf8[...].texts(between: "/").map(percentEncoded)
        let query = head.query.map { (percentEncoded($0.name), percentEncoded($0.value)) }
            .sorted(by: <).map { "\($0)=\($1)" }
        var bytes: [UInt8] = []
        bytes.reserveCapacity(512)
        for line in [head.method, path.joined(separator: "/"), query.joined(separator: "&")] {
            bytes += line.utf8
            bytes.append(10)
        }
        for name in self.names {
            bytes += name.utf8
            var separator = UInt8(ascii: ":")
            for field in head.fields where field.name == name {
                bytes.append(exchange(&separator, with: UInt8(ascii: ",")))
                bytes += field.value.utf8.split { $0 == 0x20 || $0 == 9 }.joined(separator: [0x20])
            }
            if separator == UInt8(ascii: ":") { bytes.append(separator) }
            bytes.append(10)
        }
        return bytes + "\n\(self.names.joined(separator: ";"))\n\(bodyHash)".utf8
    }
}

extension Substring.UTF8View {
    fileprivate func texts(between separator: Unicode.Scalar) -> [String] {
        self.split(separator: UInt8(ascii: separator), omittingEmptySubsequences: false)
            .map { String(decoding: $0, as: UTF8.self) }
    }
}
