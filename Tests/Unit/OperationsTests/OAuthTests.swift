// OAuthTests.swift - the settings of OAuth, the answers of token endpoints, and which token counts.

import MailPolicy
import Networking
import NodeAPI
import Primitives
import QueueModel
import Settings
import Testing
import Throttle

@testable import Operations

@Suite("OAuth") struct OAuthTests {
    private static let usual = [
        "via": "smtp://smtp.office365.com:587", "user": "relay@shop.example",
        "oauth_token_url": "https://login.example/token", "oauth_client_id": "id",
        "oauth_client_secret_file": "/secret",
    ]

    private func settings(_ changes: [String: String] = [:]) throws(SettingsFaults) -> Settings {
        let keys = Self.usual.merging(changes) { $1 }.sorted { $0.key < $1.key }
        let text = """
            [node]
            name = "a"
            hostname = "relay.example.com"
            [[route]]
            domains = ["*"]
            \(keys.map { "\($0) = \"\($1)\"" }.joined(separator: "\n"))
            [[listener]]
            address = "127.0.0.1:2525"
            """
        let files = ["/secret": "a+b c&d\n", "/json": #"{"refresh_token":"x"}"#]
        return try SettingsParser.parse(
            text, path: "f",
            files: FileAccess { path throws(FileAccess.Failure) in
                guard let text = files[path] else { throw .missing }
                return Array(text.utf8)
            })
    }

    private func exchange() throws -> TokenExchange {
        let client = try #require(try self.settings().routes[0].oauthClient)
        return try TokenExchange(client: client, refreshToken: "old", at: WallTime(milliseconds: 0))
    }

    private func answer(_ body: String, status: Int = 200) throws -> TokenAnswer {
        try self.exchange().answer(
            HTTPClient.Response(status: status, mediaType: "", body: Array(body.utf8)),
            askedAt: WallTime(milliseconds: 0))
    }

    @Test func `a route to Microsoft verifies the host and keeps its limits`() throws {
        let settings = try self.settings()
        #expect(settings.routes[0].tls == .verify)
        let provider = try #require(
            RouteTable(settings).provider(of: "x.example", settings.routes[0]))
        #expect(provider.connections == Provider.Limit(start: 3, most: 3))
        #expect(provider.rate == .init(start: .init(count: 30, per: .seconds(60)), isCeiling: true))
    }

    @Test(arguments: [
        ("oauth_token_url", "http://login.example/token", "in the clear"),
        ("oauth_token_url", "", "without oauth_token_url"), ("tls", "may", "in the clear"),
        ("user", "", "without user"), ("oauth_client_id", "", "without oauth_client_id"),
        ("oauth_client_secret_file", "", "without a secret"), ("password", "x", "both given"),
        ("oauth_refresh_token_file", "/json", "is no refresh token"),
        ("oauth_certificate", "/json", "only one of"), ("oauth_key", "/json", "only one of"),
    ])
    func `settings that cannot work are refused`(key: String, value: String, words: String) {
        let error = #expect(throws: SettingsFaults.self) { try self.settings([key: value]) }
        #expect(error?.description.contains(words) == true)
    }

    @Test(arguments: [
        "https://login.example/t/oauth2/v2.0/token", "https://login.example:8443/token",
    ]) func `an assertion's audience is the token URL as providers write it`(text: String) throws {
        #expect(TokenExchange.audience(of: try #require(WebURL(text))) == text)
    }

    @Test func `the request is a form without empty fields`() throws {
        #expect(
            String(decoding: try self.exchange().request.body, as: UTF8.self)
                == "grant_type=refresh_token&client_id=id&client_secret=a%2Bb%20c%26d"
                + "&refresh_token=old")
    }

    @Test(arguments: [
        ("599", 599), ("\"599\"", 599), ("null", 3600), ("-1", 3600), ("86400", 86_400),
        ("9223372036854775807", 86_400),
    ])
    func `every lifetime gives a usable token`(stated: String, seconds: Int) throws {
        let answer = try self.answer(#"{"access_token":"t","expires_in":\#(stated)}"#)
        #expect(try answer.access.get().lifetime == .seconds(seconds))
    }

    @Test func `a new refresh token counts even beside an access token that is too long`() throws {
        for (extra, isUsable) in [(0, true), (1, false)] {
            let token = String(repeating: "t", count: Settings.OAuth.tokenBytesMax + extra)
            let answer = try self.answer(#"{"access_token":"\#(token)","refresh_token":"new"}"#)
            #expect(answer.isGranted && answer.refreshToken == "new")
            #expect(((try? answer.access.get()) != nil) == isUsable)
        }
    }

    @Test func `a refusal is quoted without secrets and without its ids`() throws {
        let answer = try self.answer(
            #"{"error":"invalid_grant","error_description":"a+b c&d\u001b Trace ID: 7"}"#,
            status: 400)
        let error = #expect(throws: TokenFailure.self) { try answer.access.get() }
        #expect(error?.reason == "login.example answers 400 invalid_grant: (secret)?")
        #expect(error?.remedy == TokenExchange.newTokenRemedy && !answer.isGranted)
    }

    @Test func `a later token replaces only its own account's, once it is accepted`() {
        let rows = [("a", "x", 1), ("b", "x", 2), ("typo", "x", 0), ("c", "z", 3)].map {
            var row = RefreshGrant(given: $0, account: $1, name: "")
            row.rank = UInt64($2)
            return row
        }
        func current(_ given: String, _ account: String) -> String? {
            RefreshGrant.current(for: given, of: account, in: rows)?.given
        }
        #expect(current("a", "x") == "b" && current("b", "x") == "b")
        #expect(current("typo", "x") == "typo" && current("new", "x") == nil)
        // Another user or URL must not make a given token look new.
        #expect(current("a", "y") == "a")
    }
}
