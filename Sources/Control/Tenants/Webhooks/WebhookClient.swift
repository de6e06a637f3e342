// WebhookClient.swift - makes one request to a webhook.
//
// Never     follows a redirect. Never connects to an address that WebhookAddressPolicy forbids,
//           unless the webhook is the operator's.

import Cluster
import NIOCore
import Networking
import NodeAPI
import OpenSSL
import Primitives
import QueueModel
import Settings

struct WebhookClient: Sendable {
    private struct Credentials {
        let secrets: [[UInt8]]
        let basicAuth: [UInt8]?
    }

    var addressPolicy: WebhookAddressPolicy
    private let seal: SealService
    private let resolver: Resolver
    private let loop: any EventLoop  // existential: any group's loop, once per request
    private let trust = SharedTrust()

    init(
        _ settings: Settings.AccountWebhooks, seal: SealService, resolver: Resolver,
        loop: any EventLoop
    ) {
        self.addressPolicy = WebhookAddressPolicy(
            settings: settings, own: Interfaces.addresses ?? [])
        self.seal = seal
        self.resolver = resolver
        self.loop = loop
    }

    func timeout(of declared: Settings.Webhook?) -> Duration {
        declared?.timeout ?? self.addressPolicy.settings.timeout
    }

    /// Returns nil while this node waits for the seal key.
    ///
    /// - Parameter declared: the webhook's `[[webhook]]`, if it has one.
    func post(_ request: WebhookRequest, to hook: AccountWebhook, declared: Settings.Webhook?) async
        -> WebhookAttempt?
    {
        let began = SystemClock.bootTime()
        var attempt = request.attempt(at: SystemClock.wallTime())
        let credentials: Credentials
        var loss = "the secret was lost with the cluster's seal key; rotate it"
        do throws(SealError) {
            let secrets: [[UInt8]]
            var basicAuth = declared?.url.basicAuth.map { Array($0.utf8) }
            if let declared {
                secrets = declared.secrets
            } else {
                secrets = try self.secrets(of: hook, at: attempt.time)
            }
            loss = "the password was lost with the cluster's seal key; set basic_auth again"
            if let sealed = hook.basicAuth {
                basicAuth = try self.seal.open(sealed, for: AccountWebhook.table, hook.key)
            }
            credentials = Credentials(secrets: secrets, basicAuth: basicAuth)
        } catch {
            attempt.failure = loss
            return error == .lost ? attempt : nil
        }
        do {
            attempt.record(try await self.send(request, to: hook, declared, credentials))
        } catch {
            attempt.record(error)
        }
        attempt.duration = SystemClock.bootTime() - began
        return attempt
    }

    private func secrets(of hook: AccountWebhook, at now: WallTime) throws(SealError) -> [[UInt8]] {
        let newest = try self.seal.open(hook.secret, for: AccountWebhook.table, hook.key)
        guard let old = hook.oldSecret, now < hook.oldSecretEnd else { return [newest] }
        do {
            return [newest, try self.seal.open(old, for: AccountWebhook.table, hook.key)]
        } catch {
            return [newest]  // the old one was rotated because it is lost
        }
    }

    private func send(
        _ request: WebhookRequest, to hook: AccountWebhook, _ declared: Settings.Webhook?,
        _ credentials: Credentials
    ) async throws(HTTPFailure) -> HTTPClient.Response {
        guard let url = declared?.url ?? WebURL(hook.url) else {
            throw HTTPFailure("the URL is not valid")
        }
        let paths = try await self.paths(to: url, isOperators: hook.isOperators)
        let client = HTTPClient(
            host: url.server.host, port: url.server.port,
            time: self.timeout(of: declared),
            tls: url.isSecure ? try await self.trust.context(ca: declared?.ca ?? "") : nil)
        var post = request.post(
            to: url, signedWith: credentials.secrets, basicAuth: credentials.basicAuth,
            at: SystemClock.wallTime())
        post.bytesMax = WebhookAttempt.answerBytesMax
        post.wantsOnlyStart = true
        return try await client.send(post, by: paths, on: self.loop)
    }

    private func paths(to url: WebURL, isOperators: Bool) async throws(HTTPFailure) -> [WebPath] {
        let host = url.server.host
        if isOperators {
            return try await self.resolver.webPaths(
                to: host, isSecure: url.isSecure, isAbsolute: url.server.isAbsolute, on: self.loop)
        }
        if let objection = self.addressPolicy.objection(to: url) { throw HTTPFailure(objection) }
        let paths = try await self.resolver
            .webPaths(to: host, isSecure: url.isSecure, isForeign: true, on: self.loop) {
                self.addressPolicy.permits($0, isSecure: url.isSecure)
            }
        guard !paths.isEmpty else { throw HTTPFailure(self.addressPolicy.refusal(of: url)) }
        return paths
    }
}

/// Loads authorities when the first request needs them.
private actor SharedTrust {
    private var loaded: [String: TLSClientContext] = [:]

    /// - Parameter ca: a file, or "" for the system's authorities.
    func context(ca: String) throws(HTTPFailure) -> TLSClientContext {
        if let known = self.loaded[ca] { return known }
        do {
            let context = try TLSClientContext(trust: ca.isEmpty ? .system : .authority(ca))
            self.loaded[ca] = context
            return context
        } catch {
            throw HTTPFailure("the relay cannot load its authorities; tell its operator")
        }
    }
}
