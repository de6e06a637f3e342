// AccessTokens.swift - caches and renews the access tokens of routes that use OAuth 2.
//
// Some smart hosts require a short-lived access token for SMTP AUTH. Fetching one for every
// connection would be slow, so each node caches its tokens in memory, and a timer renews them
// before they expire. Connections that find no token all wait for a single request. That request is
// never cancelled, because its response may contain the only valid refresh token.
//
// With client credentials, each node fetches its own token, and nothing is stored. With a refresh
// token, `RefreshTokens` coordinates the nodes. A failed renewal appears in the status, and is
// retried with growing pauses. When it succeeds, the waiting mail is retried.
//
// A host may also refuse a token that has not expired. For example, an administrator withdraws the
// mailbox's permission to send, and AUTH gets a 5xx reply. The node drops the token, and connects
// again with a new one. If that token is refused too, refusals cause no further request for five
// minutes. A successful AUTH or an operator's retry ends that pause.
//
// See       RefreshTokens; Docs/Internals/Secrets.md#oauth.

package import Cluster
import Logging
package import NIOCore
package import Networking
package import NodeAPI
import OpenSSL
import Primitives
package import Settings

package actor AccessTokens: OAuthTokenSource {
    /// A wait for running renewals checks at this interval whether they have ended.
    private static let renewalPollInterval: Duration = .milliseconds(50)

    enum Limit {
        /// The longest pause between failed attempts, unless the endpoint asks for a longer one.
        static let pause = Duration.seconds(60)
        /// A host that refuses a token and its replacement causes no request for this long.
        static let refusal = Duration.seconds(300)
        /// Without mail, even a short-lived token is not renewed sooner.
        static let idleAge = Duration.seconds(5)
        static let tick = Duration.seconds(1)
    }

    private struct Entry {
        var token: AccessToken?
        var renewal: Task<Void, Never>?
        var failure: TokenFailure?
        var retry = HTTPBackoff(waitMax: Limit.pause)
        var pausedUntil: Instant?
        /// The last token that was given up because the host refused it.
        var refused: String?
        /// The time of that refusal, or nil once the host has accepted another token.
        var refusedAt: Instant?

        var usable: String? {
            self.token.flatMap { SystemClock.wallTime() < $0.usableUntil ? $0.text : nil }
        }
    }

    /// The node is nil in a command, which may use only client credentials.
    private let node: NodeAccess?
    private var queue: QueueService?
    private let refreshTokens: RefreshTokens?
    private let endpoint: TokenEndpoint
    private var entries: [OAuthClient: Entry] = [:]
    /// The OAuth clients of the current settings, in the order of their routes.
    private var clients: [OAuthClient] = []
    private var ticker: Task<Void, Never>?
    private var isStopping = false

    package init(_ node: NodeAccess?, resolver: Resolver, loop: any EventLoop) {
        let endpoint = TokenEndpoint(resolver: resolver, loop: loop)
        (self.node, self.endpoint) = (node, endpoint)
        self.refreshTokens = node.map { RefreshTokens($0, endpoint: endpoint) }
    }

    /// Sets the service that retries the mail that has waited for a token.
    package func attach(_ queue: QueueService) { self.queue = queue }

    /// Renews these routes' tokens from now on, also without mail: an unused refresh token expires,
    /// and an expired secret should show before mail waits.
    package func use(_ settings: Settings) {
        var seen: Set<OAuthClient> = []
        self.clients = (settings.delivery.enabled ? settings.nextHosts : [])
            .compactMap(\.route.oauthClient).filter { seen.insert($0).inserted }
        self.entries = self.entries.filter { seen.contains($0.key) || $0.value.renewal != nil }
        self.endPauses()
        self.postNotice()
        self.ticker?.cancel()
        guard !self.clients.isEmpty else { return }
        self.ticker = Task {
            repeat {
                // A node that is catching up would only report that it has no quorum.
                if await self.node?.state().unavailability == nil { self.renewWhatIsDue() }
            } while await Periodic.wait(Limit.tick)
        }
    }

    /// Begins no more requests, and waits until the answers of open ones are stored.
    package func stop(within grace: Duration) async {
        self.isStopping = true
        self.ticker?.cancel()
        await Periodic.poll(every: Self.renewalPollInterval, atMost: grace) {
            !self.entries.contains { !$0.refreshToken.isEmpty && $1.renewal != nil }
        }
    }

    // MARK: Delivery.

    package func token(for client: OAuthClient) async throws(TokenFailure) -> String {
        if let token = self.entries[client]?.usable { return token }
        await self.renewal(of: client)?.value
        if let token = self.entries[client]?.usable { return token }
        throw self.entries[client]?.failure
            ?? TokenFailure(
                "the token had already expired when it arrived", remedy: "check the node's clock")
    }

    package func refused(_ token: String, of client: OAuthClient) -> Bool {
        guard var entry = self.entries[client], entry.token?.text == token else { return true }
        let now = SystemClock.bootTime()
        if let last = entry.refusedAt, now - last < Limit.refusal { return false }
        (entry.token, entry.refused, entry.refusedAt) = (nil, token, now)
        self.entries[client] = entry
        return true
    }

    package func accepted(_ token: String, of client: OAuthClient) {
        if self.entries[client]?.token?.text == token { self.entries[client]?.refusedAt = nil }
    }

    package func endPauses() {
        for client in self.entries.keys {
            self.entries[client]?.pausedUntil = nil
            self.entries[client]?.retry = Entry().retry
            self.entries[client]?.refusedAt = nil
        }
    }

    // MARK: Renewing.

    private func renewWhatIsDue() {
        let now = SystemClock.wallTime()
        for client in self.clients {
            let due = self.entries[client]?.token.map {
                max($0.renewsAt, $0.askedAt + Limit.idleAge)
            }
            if let due, due > now { continue }
            _ = self.renewal(of: client)
        }
    }

    /// - Returns: the renewal in progress or a new renewal, or nil during a pause.
    private func renewal(of client: OAuthClient) -> Task<Void, Never>? {
        var entry = self.entries[client] ?? Entry()
        let isPaused = entry.pausedUntil.map { SystemClock.bootTime() < $0 } ?? false
        guard entry.renewal == nil, !isPaused, !self.isStopping else { return entry.renewal }
        entry.renewal = Task { [refused = entry.refused] in
            do throws(TokenFailure) {
                self.renewed(client, try await self.fetch(client, otherThan: refused))
            } catch {
                self.failed(client, error)
            }
        }
        self.entries[client] = entry
        return entry.renewal
    }

    private func fetch(_ client: OAuthClient, otherThan refused: String?) async throws(TokenFailure)
        -> AccessToken
    {
        guard !client.refreshToken.isEmpty else {
            let exchange = try TokenExchange(
                client: client, refreshToken: nil, at: SystemClock.wallTime())
            let paths = try await self.endpoint.paths(for: client)
            return try await self.endpoint.ask(exchange, by: paths).access.get()
        }
        guard let refreshTokens else {
            throw TokenFailure(
                "only a running node may use a refresh token, since it must store the next refresh "
                    + "token",
                remedy: "start or reload the node, and run the check on that node")
        }
        return try await refreshTokens.token(for: client, otherThan: refused)
    }

    private func renewed(_ client: OAuthClient, _ token: AccessToken) {
        let old = self.entries[client] ?? Entry()
        self.entries[client] = Entry(token: token, refused: old.refused, refusedAt: old.refusedAt)
        guard old.failure != nil, let queue else { return }
        queue.node.logger.notice("OAuth works again", metadata: ["account": "\(client)"])
        self.postNotice()
        Task { await queue.retry(await queue.faultyDestinations()) }
    }

    private func failed(_ client: OAuthClient, _ failure: TokenFailure) {
        var entry = self.entries[client] ?? Entry()
        let wait = entry.retry.wait(
            retryAfter: failure.retryAfter, now: SystemClock.wallTime(),
            random: Secrets.randomWord())
        if entry.failure?.reason != failure.reason {
            self.node?.logger.warning(
                "no new OAuth token",
                metadata: [
                    "account": "\(client)", "reason": "\(failure.reason)",
                    "remedy": "\(failure.remedy)",
                ])
        }
        (entry.renewal, entry.failure) = (nil, failure)
        entry.pausedUntil = SystemClock.bootTime() + wait
        self.entries[client] = entry
        self.postNotice()
    }

    private func postNotice() {
        guard let node else { return }
        let failing = self.clients.filter { self.entries[$0]?.failure != nil }
        guard let client = failing.first, let entry = self.entries[client],
            let failure = entry.failure
        else { return node.raise(nil, from: "oauth") }
        let others = failing.count > 1 ? " and \(failing.count - 1) more" : ""
        let effect =
            entry.token.flatMap { token in
                entry.usable.map { _ in "mail will wait from \(token.usableUntil.rfc3339)" }
            } ?? "mail waits"
        node.raise(
            StatusReason(
                .oauthFailing,
                "\(effect): no new OAuth token for \(client.user)\(others): \(failure.reason)",
                remedy: failure.remedy), from: "oauth")
    }
}
