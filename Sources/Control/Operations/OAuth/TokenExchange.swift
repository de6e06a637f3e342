// TokenExchange.swift - a request to a token endpoint, and what its answer means.
//
// Gives     tokens, or a failure whose texts hold no secret, whatever the endpoint repeats.
// Standard  RFC 6749 §2.3.1, §4.4 (client credentials), §5, §6 (refresh tokens); RFC 7523 §2.2,
//           §3 (a signed assertion instead of the client's secret).

import Networking
import NodeAPI
import OpenSSL
import Primitives
import SMTP
import Settings

struct AccessToken: Equatable, Sendable {
    var text: String
    /// When it was asked for, which is before the endpoint began to count.
    var askedAt: WallTime
    var lifetime: Duration

    /// The time between the two is for an endpoint that fails.
    var renewsAt: WallTime { self.askedAt + self.lifetime * 3 / 4 }
    var usableUntil: WallTime { self.askedAt + self.lifetime * 19 / 20 }
}

struct TokenAnswer: Sendable {
    var access: Result<AccessToken, TokenFailure>
    /// It counts even if the access token is of no use, since the old one may be void.
    var refreshToken: String?

    init(_ failure: TokenFailure) { self.access = .failure(failure) }

    /// The endpoint has accepted the request.
    var isGranted: Bool {
        if case .success = self.access { true } else { self.refreshToken != nil }
    }
}

struct TokenExchange {
    enum Limit {
        static let answerBytes = 128 << 10
        /// Also taken if the endpoint names none. A refusal corrects a wrong guess.
        static let usualLifetime: Int64 = 3600
        static let lifetime: Int64 = 86_400
        /// Microsoft asks for at most ten minutes.
        static let assertionLifetime: Int64 = 600
        /// A failure quotes at most this much of the endpoint's own text.
        static let quotedCharacters = 300
    }

    let client: OAuthClient
    /// Nil: client credentials.
    let refreshToken: String?
    /// The assertion is empty unless the client has a certificate.
    private var assertion = ""

    init(client: OAuthClient, refreshToken: String?, at now: WallTime) throws(TokenFailure) {
        self.client = client
        self.refreshToken = refreshToken
        guard !client.key.isEmpty else { return }
        let seconds = now.milliseconds / 1000
        let claims: JSON = [
            "aud": .text(Self.audience(of: client.url)), "iss": .text(client.id),
            "sub": .text(client.id), "jti": .text(Base64.urlText(Secrets.randomBytes(16))),
            "iat": .integer(seconds), "nbf": .integer(seconds),
            "exp": .integer(seconds + Limit.assertionLifetime),
        ]
        do {
            self.assertion = try AssertionKey(certificates: client.certificate, key: client.key)
                .token(claims: claims)
        } catch {
            throw TokenFailure(
                "oauth_key cannot be used: \(error.detail)",
                remedy: "put the certificate's RSA key, without a passphrase, into oauth_key"
                    + Self.refreshAdvice)
        }
    }

    /// The endpoint compares this text with its own URL, which has no default port.
    static func audience(of url: WebURL) -> String {
        let usual = url.isSecure ? ":443" : ":80"
        return url.origin.dropLast(url.origin.hasSuffix(usual) ? usual.count : 0) + url.path
    }

    var request: HTTPClient.Request {
        let assertionType = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer"
        let fields = [
            ("grant_type", self.refreshToken == nil ? "client_credentials" : "refresh_token"),
            ("client_id", self.client.id), ("client_secret", self.client.secret),
            ("client_assertion_type", self.assertion.isEmpty ? "" : assertionType),
            ("client_assertion", self.assertion),
            ("refresh_token", self.refreshToken ?? ""), ("scope", self.client.scope),
        ]
        var request = HTTPClient.Request("POST", self.client.url.path, bytesMax: Limit.answerBytes)
        request.headers = [
            ("Content-Type", "application/x-www-form-urlencoded"), ("Accept", "application/json"),
        ]
        request.body = Array(
            fields.filter { !$1.isEmpty }.map { "\($0)=\(Self.encoded($1))" }
                .joined(separator: "&").utf8)
        return request
    }

    private static func encoded(_ text: String) -> String {
        text.utf8.map { byte in
            let character = Character(Unicode.Scalar(byte))
            let isPlain = character.isLetter || character.isNumber || "-._~".contains(character)
            if byte < 0x80, isPlain { return String(character) }
            return (byte < 16 ? "%0" : "%") + String(byte, radix: 16, uppercase: true)
        }.joined()
    }

    func answer(_ response: HTTPClient.Response, askedAt: WallTime) -> TokenAnswer {
        let json = try? JSON.parse(response.body)  // what is no JSON is named below
        guard response.status == 200, let json, json["error"] == nil else {
            return TokenAnswer(self.refusal(response, json))
        }
        var answer = TokenAnswer(self.failure("answers without a usable bearer token"))
        answer.refreshToken = Self.token(json["refresh_token"])
        let type = json["token_type"]?.asText?.lowercased() ?? "bearer"
        guard type == "bearer", let text = Self.token(json["access_token"]) else { return answer }
        // Microsoft's older endpoint sends the number as a string.
        let stated = json["expires_in"].flatMap { $0.asInteger ?? $0.asText.flatMap { Int64($0) } }
        let seconds = stated.flatMap { $0 > 0 ? $0 : nil } ?? Limit.usualLifetime
        answer.access = .success(
            AccessToken(
                text: text, askedAt: askedAt, lifetime: .seconds(min(seconds, Limit.lifetime))))
        return answer
    }

    private static func token(_ member: JSON?) -> String? {
        member?.asText.flatMap { Settings.OAuth.isToken($0) ? $0 : nil }
    }

    private func refusal(_ response: HTTPClient.Response, _ json: JSON?) -> TokenFailure {
        let (status, code) = (response.status, json?["error"]?.asText)
        var what = "answers \(status)"
        if (300...399).contains(status) {
            what += ", a redirect, which is never followed"
        } else if let code {
            let description = json?["error_description"]?.asText.map { ": \($0)" } ?? ""
            what += " \(self.quoted(code + description))"
        } else if json == nil, !response.body.isEmpty {
            what += " with \(response.mediaType == "text/html" ? "HTML" : "text"), not JSON"
        }
        var failure = self.failure(what)
        failure.retryAfter = response.retryAfter
        if status == 429 || status >= 500 {
            failure.remedy = "wait; it is asked again by itself"
        } else if let code {
            failure.remedy = self.remedy(for: code)
        }
        return failure
    }

    private func remedy(for code: String) -> String {
        switch code {
        case "invalid_client" where !self.assertion.isEmpty:
            "check this node's clock, and upload oauth_certificate to the application; if it has "
                + "expired, make a new certificate and key" + Self.refreshAdvice
        case "invalid_client":
            "the client secret is wrong or has expired: put a new one into oauth_client_secret_file"
                + Self.refreshAdvice
        case "invalid_grant" where self.refreshToken != nil,
            "interaction_required" where self.refreshToken != nil:
            Self.newTokenRemedy
        case "invalid_scope": "correct oauth_scope"
        case _: "compare the route's oauth_… keys with the application at the provider"
        }
    }

    private static let refreshAdvice =
        "; if a command has stored the route, then run posthouse config refresh FILE"

    static let newTokenRemedy =
        "sign in at the provider again, and put the new refresh token into oauth_refresh_token_file"
        + Self.refreshAdvice

    private func failure(_ what: String) -> TokenFailure {
        TokenFailure("\(self.client.url.server.host) \(what)", remedy: "check oauth_token_url")
    }

    /// Its first line: Microsoft adds ids and a time, which would make every failure a new one.
    private func quoted(_ text: String) -> String {
        let secrets = [
            self.client.secret, self.client.refreshToken, self.refreshToken ?? "", self.assertion,
        ]
        let redaction = Redaction((secrets + secrets.map(Self.encoded)).map { Array($0.utf8) })
        let line = redaction.apply(to: text).prefix { !$0.isNewline }
        let shown = (line.firstRange(of: " Trace ID:").map { line[..<$0.lowerBound] } ?? line)
        return String(
            shown.unicodeScalars.prefix(Limit.quotedCharacters).map {
                (0x20..<0x7F).contains($0.value) ? Character($0) : "?"
            })
    }
}
