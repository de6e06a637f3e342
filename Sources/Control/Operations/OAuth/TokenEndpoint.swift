// TokenEndpoint.swift - sends one request for a token.
//
// Never     follows a redirect: the request holds the secrets.

import NIOCore
import Networking
import NodeAPI
import OpenSSL
import Primitives
import Settings

struct TokenEndpoint: Sendable {
    /// From connecting to the end of the answer.
    static let time = Duration.seconds(15)

    let resolver: Resolver
    let loop: any EventLoop  // existential: any group's loop, once per request

    func paths(for client: OAuthClient) async throws(TokenFailure) -> [WebPath] {
        let url = client.url
        // The settings allow plain HTTP to "localhost", which a name server could answer for.
        let isLoopback: WebPath.AddressCheck = { $0.isLoopback }
        do {
            return try await self.resolver.webPaths(
                to: url.server.host, isSecure: url.isSecure, isAbsolute: url.server.isAbsolute,
                on: self.loop,
                where: url.isSecure ? nil : isLoopback)
        } catch {
            throw TokenFailure(
                TokenFailure.noAnswerPrefix + error.reason,
                remedy: "check oauth_token_url and dns.servers, or set HTTPS_PROXY")
        }
    }

    func ask(_ exchange: TokenExchange, by paths: [WebPath]) async -> TokenAnswer {
        let (url, now) = (exchange.client.url, SystemClock.wallTime())
        let tls: TLSClientContext?
        do {
            tls = url.isSecure ? try TLSClientContext(trust: .system) : nil
        } catch {
            return TokenAnswer(TokenFailure(error.detail, remedy: error.remedy))
        }
        let client = HTTPClient(
            host: url.server.host, port: url.server.port, time: Self.time, tls: tls)
        do {
            let response = try await client.send(exchange.request, by: paths, on: self.loop)
            return exchange.answer(response, askedAt: now)
        } catch {
            return TokenAnswer(
                TokenFailure(
                    TokenFailure.noAnswerPrefix + "\(url.server): \(error.reason)",
                    remedy:
                        "check oauth_token_url, and that this node may reach it, or set HTTPS_PROXY"
                ))
        }
    }
}
