// AccountWebhookClient.swift - makes one request to the webhook of an account.
//
// Never     connects to an address that WebhookAddressPolicy forbids, or follows a redirect.

import Cluster
import NIOCore
import Networking
import NodeAPI
import OpenSSL
import Primitives
import QueueModel
import Settings

struct AccountWebhookClient: Sendable {
    let addressPolicy: WebhookAddressPolicy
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

    /// Nil while this node waits for the seal key.
    func post(_ request: WebhookRequest, to hook: AccountWebhook) async -> WebhookAttempt? {
        let began = SystemClock.bootTime()
        var attempt = request.attempt(at: SystemClock.wallTime())
        let secrets: [[UInt8]]
        var basicAuth: [UInt8]?
        var loss = "the secret was lost with the cluster's seal key; rotate it"
        do {
            secrets = try self.secrets(of: hook, at: attempt.time)
            loss = "the password was lost with the cluster's seal key; set basic_auth again"
            if let sealed = hook.basicAuth {
                basicAuth = try self.seal.open(sealed, for: AccountWebhook.table, hook.key)
            }
        } catch {
            attempt.failure = loss
            attempt.reach = .forbidden
            return error == .lost ? attempt : nil
        }
        do {
            try await self.send(
                request, to: hook.url, signedWith: secrets, basicAuth: basicAuth, &attempt)
        } catch {
            attempt.record(error)
            attempt.failure = error.reason.utf8.prefix(WebhookProgress.failureBytesMax).utf8Text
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
        _ request: WebhookRequest, to text: String, signedWith secrets: [[UInt8]],
        basicAuth: [UInt8]?, _ attempt: inout WebhookAttempt
    ) async throws(HTTPFailure) {
        attempt.reach = .forbidden
        guard let url = WebURL(text) else { throw HTTPFailure("the URL is not valid") }
        if let objection = self.addressPolicy.objection(to: url) { throw HTTPFailure(objection) }
        attempt.reach = .unsent
        let paths = try await self.resolver
            .webPaths(to: url.server.host, isSecure: url.isSecure, isForeign: true, on: self.loop) {
                self.addressPolicy.permits($0, isSecure: url.isSecure)
            }
        guard !paths.isEmpty else {
            attempt.reach = .forbidden
            throw HTTPFailure(self.addressPolicy.refusal(of: url))
        }
        let client = HTTPClient(
            host: url.server.host, port: url.server.port, time: self.addressPolicy.settings.timeout,
            tls: url.isSecure ? try await self.trust.context() : nil)
        var post = request.post(
            to: url, signedWith: secrets, basicAuth: basicAuth, at: SystemClock.wallTime())
        post.bytesMax = WebhookAttempt.answerBytesMax
        post.wantsOnlyStart = true
        attempt.reach = .sent
        attempt.record(try await client.send(post, by: paths, on: self.loop))
    }
}

/// Loads the system's authorities when the first request needs them.
private actor SharedTrust {
    private var loaded: TLSClientContext?

    func context() throws(HTTPFailure) -> TLSClientContext {
        do {
            let context = try self.loaded ?? TLSClientContext(trust: .system)
            self.loaded = context
            return context
        } catch {
            throw HTTPFailure("the relay cannot load its authorities; tell its operator")
        }
    }
}
