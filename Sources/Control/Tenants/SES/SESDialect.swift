// SESDialect.swift - authenticates requests from AWS SDKs, and returns errors in SES's format.
//
// An application that was written for Amazon SES sends no bearer token. Its SDK signs each request
// with the API key's secret (AWS Signature Version 4). `Authentication` uses this `Dialect` to
// check such a request before any handler runs:
//
// 1. The form of `Authorization`, its scope and its time are checked.
// 2. The API key is looked up. It must be active, and belong to an account.
// 3. Only then is the body read and hashed.
// 4. The signature is compared in constant time. The key's state is checked again, and then its
//    role.
//
// Step 4 decrypts the stored secret, and derives a signing key for the day and the region. That
// signing key is cached once it has verified a request. The cache needs no invalidation, since it
// never decides whether an API key is valid.
//
// A proxy may have changed what the client signed. For example, it replaces `Host:
// mail.example.com` by a node's address. So a signature that does not match is also tried with
// `X-Forwarded-Host`, with `api.url`, and with the path's usual encoding. This grants nothing: each
// attempt needs the secret, and covers the same operation, query and body.
//
// See       Dialect; Docs/Internals/Reception.md#ses.

package import API
import Cluster
import HTTPServer
import HTTPTypes
import Hummingbird
import HummingbirdCore
import NIOCore
import Networking
import OpenSSL
import QueueModel
package import SES

extension Dialect {
    static func ses(_ service: SESService) -> Self {
        Self(
            keyID: { try SignatureV4(SignedHead($0), now: SystemClock.wallTime()).keyID },
            bodyLimit: { call, key in
                guard !key.account.isEmpty, key.state(at: SystemClock.wallTime()) == .active else {
                    throw SESError(.unknownKey, "the key has ended, or is not an account's")
                }
                guard key.provenance == .command else {
                    throw SESError(
                        .unknownKey,
                        "this key is declared in the settings, so the cluster has only its hash "
                            + "and cannot check a signature; use a key from posthouse key create")
                }
                return call.jsonMessageBytes
            },
            verify: { call, key, body in try service.verify(call, key, body) },
            refusal: { error, request in
                Response { id in
                    SESAnswer(
                        error as? SESError ?? SESError(error.apiError, request),
                        in: request.uri.path == "/" ? .v1 : .v2, requestID: id)
                }
            })
    }
}

extension SESService {
    /// Returns the body's hash.
    fileprivate func verify(
        _ call: Call, _ key: APIKey, _ body: ByteBuffer
    ) throws(SESError) -> String {
        let head = try SignedHead(call.request)
        let signature = try SignatureV4(head, now: SystemClock.wallTime())
        let cached = self.signingKeys[signature]
        let signingKey =
            if let cached { cached } else { signature.signingKey(secret: try self.secret(of: key)) }
        let hash = body.withUnsafeReadableBytes { SHA256.digest($0) }.hex
        func signs(_ head: SignedHead) -> Bool {
            signature.signs(head, bodyHash: hash, signingKey: signingKey)
        }
        guard signs(head) || head.beforeProxy(url: call.rules.url).contains(where: signs) else {
            throw SESError(
                .wrongSignature,
                "the signature does not match: check the secret, and that no proxy changes Host, "
                    + "which has arrived as \((head["host"] ?? "").shown)")
        }
        if cached == nil { self.signingKeys.keep(signingKey, for: signature) }
        return hash
    }

    private func secret(of key: APIKey) throws(SESError) -> [UInt8] {
        let lost = SESError(.unknownKey, "the cluster has lost this key's secret; make a new key")
        guard let sealed = key.secret else { throw lost }
        do {
            return try self.node.seal.open(sealed, for: APIKey.table, key.key)
        } catch {
            switch error {
            case .lost: throw lost
            case .noKeyYet: throw SESError(.unavailable, "the service is unavailable; try again")
            }
        }
    }
}

extension SignedHead {
    init(_ request: Request) throws(SESError) {
        var fields: [Parameter] = request.headers.compactMap {
            $0.name.canonicalName == "host" ? nil : ($0.name.canonicalName, $0.value)
        }
        fields.append(("host", request.head.authority ?? ""))
        self.init(
            method: request.method.rawValue, path: request.uri.path,
            query: try FormReader.parameters(ByteBuffer(string: request.uri.query ?? "")),
            fields: fields)
    }
}

extension Response {
    /// - Parameter write: gets the request's id.
    init(ses write: (String) -> SESAnswer) {
        let id = String(Secrets.randomWord(), radix: 16)
        let answer = write(id)
        self.init(
            HTTPResponse.Status(code: answer.status), type: answer.mediaType,
            ResponseBody(byteBuffer: ByteBuffer(bytes: answer.body)))
        self.headers[named: "x-amzn-RequestId"] = id
        self.headers[named: "x-amzn-ErrorType"] = answer.errorCode
    }
}

extension SESError: APIErrorConvertible {
    /// The log and the audit log record this form of the error.
    package var apiError: APIError {
        let status = self.status(in: .v2)
        return APIError(
            status == 403 ? .unauthorized : status < 500 ? .invalid : .unavailable, self.message)
    }

    fileprivate init(_ error: APIError, _ request: Request) {
        switch error.code {
        case .noSuchPath, .wrongMethod:
            self = .unknown(operation: "\(request.method.rawValue) \(request.uri.path)")
        case .tooLarge: self = .invalid("the message or the request has \(error.reason)")
        case .senderNotAllowed, .rejected, .suppressed: self.init(.rejected, error.reason)
        case .noSuchAccount: self.init(.unknownKey, error.reason)
        case .tooManyDomains: self.init(.limit, error.reason)
        case .deferred, .tooManyKeys: self.init(.throttled, error.reason)
        case _:
            let cause: Cause =
                switch error.code.status {
                case 401: .unknownKey
                case 403: .denied
                case 404: .notFound
                case 429: .throttled
                case 500: .fault
                case 501...: .unavailable
                case _: .invalid
                }
            self.init(cause, error.reason)
        }
    }
}
