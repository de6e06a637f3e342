// ACMEClient.swift - sends signed requests to an ACME CA, and reads its answers.
//
// Never     follows a redirect, or uses a URL without TLS.
// Standard  RFC 8555 §6 (requests, nonces, errors), §7.1 to §7.3 (directory, account); RFC 9773.

import NIOCore
import Networking
import OpenSSL
import Primitives
import Settings

struct ACMEClient {
    enum Limit {
        static let requestTime = Duration.seconds(30)
        static let answerBytes = 256 << 10
        /// A CA may reject any nonce, and then sends a new one (RFC 8555 §6.5).
        static let nonceAttempts = 10
        /// A failure quotes at most this much of the CA's text.
        static let quotedCharacters = 400
    }

    struct Answer {
        let response: HTTPClient.Response
        /// Null if the body is not JSON.
        let json: JSON

        init(_ response: HTTPClient.Response) {
            self.response = response
            self.json = (try? JSON.parse(response.body)) ?? .null  // A certificate is not JSON.
        }

        var status: String { self.json["status"]?.asText ?? "" }

        var retryAfter: Duration? {
            self.response.retryAfter.flatMap {
                HTTPBackoff.asked($0, now: SystemClock.wallTime(), withinDays: 32)
            }
        }

        func text(_ name: String) throws(ACMEFailure) -> String {
            guard let text = self.json[name]?.asText else {
                throw ACMEFailure(reason: "the CA's answer has no \"\(name)\"")
            }
            return text
        }

        func location() throws(ACMEFailure) -> String {
            guard let url = self.response.location, WebURL(url) != nil else {
                throw ACMEFailure(reason: "the CA's answer has no URL in its Location field")
            }
            return url
        }
    }

    private let resolver: Resolver
    private let loop: any EventLoop  // existential: any group's loop
    private let tls: TLSClientContext
    private var directory = JSON.null
    private var nonce: String?
    private var account: (key: ACMEAccountKey, url: String?)?

    /// Reads the CA's directory.
    init(_ settings: Settings.ACME, resolver: Resolver, loop: any EventLoop) async throws {
        invariant(settings.agree, "the operator has agreed to contact the CA")
        self.resolver = resolver
        self.loop = loop
        self.tls = try TLSClientContext(
            trust: settings.ca.isEmpty ? .system : .authority(settings.ca))
        self.directory = try await self.send("GET", settings.directory).json
        guard self.directory["newOrder"] != nil else {
            throw ACMEFailure(reason: "\(settings.directory) is not an ACME directory")
        }
    }

    var offersRenewalInfo: Bool { self.directory["renewalInfo"] != nil }

    /// Creates the key's account, or finds it if it exists.
    mutating func signIn(with key: ACMEAccountKey) async throws {
        self.account = (key, nil)
        let answer = try await self.post(self.url("newAccount"), ["termsOfServiceAgreed": true])
        self.account = (key, try answer.location())
    }

    /// - Parameter replaced: the renewal ID of the present certificate. Let's Encrypt exempts such
    ///   an order from its rate limits.
    mutating func newOrder(for names: [String], replacing replaced: String?) async throws -> Answer
    {
        let url = try self.url("newOrder")
        let identifiers = JSON.list(names.map { ["type": "dns", "value": .text($0)] })
        if let replaced, self.offersRenewalInfo {
            do {
                return try await self.post(
                    url, ["identifiers": identifiers, "replaces": .text(replaced)])
            } catch let failure as ACMEFailure
                where failure.isRefusal && failure.retryAfter == nil
                && failure.type != "rateLimited"
            {
                // An abandoned order has replaced that certificate, or another account owns it.
            }
        }
        return try await self.post(url, ["identifiers": identifiers])
    }

    /// The period in which the CA wants the certificate renewed, and when to ask again.
    mutating func renewalWindow(of id: String) async throws -> (Range<WallTime>?, Duration?) {
        let base = try self.url("renewalInfo")
        let answer = try await self.send("GET", base + (base.hasSuffix("/") ? "" : "/") + id)
        let times = ["start", "end"].compactMap { name in
            answer.json["suggestedWindow"]?[name]?.asText.flatMap { WallTime(rfc3339: $0) }
        }
        let isValid = times.count == 2 && times[0] < times[1]
        return (isValid ? times[0]..<times[1] : nil, answer.retryAfter)
    }

    /// - Parameter payload: nil reads the resource ("POST-as-GET").
    mutating func post(_ url: String, _ payload: JSON? = nil) async throws -> Answer {
        for _ in 1..<Limit.nonceAttempts {
            do {
                return try await self.postOnce(url, payload)
            } catch let failure as ACMEFailure where failure.type == "badNonce" {
                continue
            }
        }
        return try await self.postOnce(url, payload)
    }

    private mutating func postOnce(_ url: String, _ payload: JSON?) async throws -> Answer {
        guard let account else { unreachable("a signed request follows `signIn`") }
        if self.nonce == nil { _ = try await self.send("HEAD", self.url("newNonce")) }
        guard let nonce = self.nonce.take() else {
            throw ACMEFailure(reason: "the CA sends no nonce")
        }
        let signer = account.url.map { ("kid", JSON.text($0)) } ?? ("jwk", account.key.jwk)
        let header: JSON = [
            "alg": "ES256", signer.0: signer.1, "nonce": .text(nonce), "url": .text(url),
        ]
        let protected = Base64.urlText(header.bytes)
        let content = Base64.urlText(payload?.bytes ?? [])
        let signature = try account.key.sign(Array("\(protected).\(content)".utf8))
        let body: JSON = [
            "protected": .text(protected), "payload": .text(content),
            "signature": .text(Base64.urlText(signature)),
        ]
        return try await self.send("POST", url, body: body.bytes)
    }

    private func url(_ name: String) throws(ACMEFailure) -> String {
        guard let url = self.directory[name]?.asText else {
            throw ACMEFailure(reason: "the CA's directory has no \"\(name)\"")
        }
        return url
    }

    private mutating func send(_ method: String, _ text: String, body: [UInt8] = []) async throws
        -> Answer
    {
        guard let url = WebURL(text), url.isSecure else {
            throw ACMEFailure(reason: "the CA names \(Self.quoted(text)), which is no https URL")
        }
        var request = HTTPClient.Request(method, url.path, bytesMax: Limit.answerBytes)
        request.body = body
        if !body.isEmpty { request.headers = [("Content-Type", "application/jose+json")] }
        let client = HTTPClient(
            host: url.server.host, port: url.server.port, time: Limit.requestTime, tls: self.tls)
        let answer: Answer
        do throws(HTTPFailure) {
            answer = Answer(
                try await client.send(
                    request, resolver: self.resolver, isAbsolute: url.server.isAbsolute,
                    on: self.loop))
        } catch {
            var reason = "cannot reach the CA at \(url.server): \(Self.quoted(error.reason))"
            if case .tls = error.kind { reason += " (a private CA needs acme.ca)" }
            throw ACMEFailure(reason: reason)
        }
        self.nonce = answer.response.replayNonce ?? self.nonce
        guard (200..<300).contains(answer.response.status) else { throw Self.failure(answer) }
        return answer
    }

    static func failure(_ answer: Answer) -> ACMEFailure {
        let status = answer.response.status
        var failure = Self.refusal(answer.json, "the CA answers \(status)")
        failure.isRefusal = (400..<500).contains(status) && failure.type != "badNonce"
        failure.retryAfter = answer.retryAfter
        return failure
    }

    /// - Parameter problem: a problem document (RFC 8555 §6.7), or null.
    static func refusal(_ problem: JSON, _ what: String) -> ACMEFailure {
        let type = problem["type"]?.asText?.split(separator: ":").last.map(String.init) ?? ""
        let problems = [problem] + (problem["subproblems"]?.asList ?? [])
        let details = problems.compactMap { $0["detail"]?.asText }.joined(separator: "; ")
        let words = [type, details].filter { !$0.isEmpty }.joined(separator: ": ")
        return ACMEFailure(
            reason: words.isEmpty ? what : "\(what): \(Self.quoted(words))", isRefusal: true,
            type: type)
    }

    /// The CA's text reaches terminals and logs, so it keeps only printable ASCII.
    static func quoted(_ text: String) -> String {
        String(
            text.unicodeScalars.prefix(Limit.quotedCharacters).map {
                (0x20..<0x7F).contains($0.value) ? Character($0) : " "
            })
    }
}
