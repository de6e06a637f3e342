// RefreshTokens.swift - lets one node at a time use an OAuth refresh token, and stores the next.
//
// A node exchanges a refresh token for the access token that a smart host requires. The provider's
// token endpoint may replace the refresh token at each use, and reject the old one afterwards.
// Nodes must therefore take turns, and must not lose the replacement. They share a replicated row:
//
// 1. The node catches up with the leader, and obtains the keys that encrypt secrets. If the row's
//    access token is not due for renewal and was not refused, the node simply uses that token.
// 2. It commits a claim in the row with a compare-and-set. The claim makes other nodes wait.
// 3. It calls the token endpoint, for at most 15 seconds.
// 4. It commits both new tokens in encrypted form, and releases the claim.
// 5. Only then does it use the access token.
//
// For example, if three nodes need a token at once, one node wins step 2. The other two poll the
// row, and find the new access token in step 1, so the endpoint receives one request.
//
// Steps 1 and 2 prove that the response can be stored: they fail without a quorum or without the
// seal key. If the quorum is lost later, the node holds the response in memory and repeats step 4.
// A reload does not cancel that step, and a shutdown waits 8 seconds.
//
// If the node crashes between steps 2 and 4, it takes over its own claim at its next start. Another
// node takes over after it has seen the claim unchanged for 30 seconds. Either node sends the
// stored refresh token again, so two responses may arrive if the first node was only slow. The row
// counts replacements, and step 4 stores a token only if that count is unchanged since step 2. The
// first stored replacement therefore wins.
//
// See       Docs/Internals/Secrets.md#oauth.

import Cluster
import Networking
import NodeAPI
import OpenSSL
import Primitives
import QueueModel
import Settings
import Tables

actor RefreshTokens {

    enum Limit {
        /// Another node's claim is taken over when it has been seen unchanged for this long.
        static let claim = Duration.seconds(30)
        /// A claim that took longer to commit would end before the endpoint's answer is stored.
        static let claiming = Duration.seconds(10)
        /// A node waits at most this long for other nodes' claims.
        static let timeout = Duration.seconds(60)
        static let poll = Duration.milliseconds(250)
    }

    private let node: NodeAccess
    private let endpoint: TokenEndpoint
    /// The rows that this process is renewing. Any other claim in this node's name is stale.
    private var busy: Set<String> = []

    init(_ node: NodeAccess, endpoint: TokenEndpoint) {
        (self.node, self.endpoint) = (node, endpoint)
    }

    /// - Parameter refused: an access token that the next host has refused.
    func token(for client: OAuthClient, otherThan refused: String?) async throws(TokenFailure)
        -> AccessToken
    {
        let end = SystemClock.bootTime() + Limit.timeout
        let name = await self.node.state().name
        let paths = try await self.endpoint.paths(for: client)
        var seen: (claim: RefreshGrant.Claim, since: Instant)?
        while true {
            let keyring = try await self.asking { () throws(NodeError) in
                try await self.node.seal.keyring()
            }
            let (row, condition) = try await self.current(for: client)
            if let token = Self.accessToken(in: row, for: client, keyring), token.text != refused,
                SystemClock.wallTime() < token.renewsAt
            {
                return token
            }
            let now = SystemClock.bootTime()
            if seen?.claim != row.claim { seen = row.claim.map { ($0, now) } }
            let isFree = seen.map { $0.claim.node == name || now - $0.since >= Limit.claim } ?? true
            if isFree, self.busy.insert(row.given).inserted {
                defer { self.busy.remove(row.given) }
                let exchange = try TokenExchange(
                    client: client, refreshToken: try Self.refreshToken(in: row, client, keyring),
                    at: SystemClock.wallTime())
                if let claimed = try await self.claim(row, if: condition, by: name) {
                    let answer = await self.endpoint.ask(exchange, by: paths)
                    try await self.store(answer, of: exchange, claimed, keyring)
                    return try answer.access.get()
                }
            }
            guard now < end else {
                throw TokenFailure(
                    "\(row.claim?.node ?? name) has not finished renewing the refresh token",
                    remedy: "look at that node's log")
            }
            await Periodic.wait(Limit.poll)
        }
    }

    // MARK: The row.

    private func current(
        for client: OAuthClient
    ) async throws(TokenFailure) -> (RefreshGrant, TableBatch.Condition) {
        let rows = try await self.asking { () throws(NodeError) in
            try await self.node.tables.rows(RefreshGrant.self)
        }
        let given = Self.digest([client.refreshToken])
        let account = Self.digest([client.url.description, client.id, client.user.lowercased()])
        let row = RefreshGrant.current(for: given, of: account, in: rows.map(\.row))
        guard
            var found = rows.first(where: { $0.row.given == row?.given }).map({
                ($0.row, $0.version)
            })
        else { return (RefreshGrant(given: given, account: account, name: "\(client)"), .absent) }
        if found.0.rank == 0 { (found.0.account, found.0.name) = (account, "\(client)") }
        return (found.0, .version(found.1))
    }

    /// - Returns: the row as stored; nil if the endpoint must not be asked.
    private func claim(
        _ row: RefreshGrant, if condition: TableBatch.Condition, by name: NodeName
    ) async throws(TokenFailure) -> RefreshGrant? {
        var (row, batch) = (row, TableBatch())
        row.claim = RefreshGrant.Claim(node: name, number: Secrets.randomWord())
        batch.put(row, if: condition)
        let began = SystemClock.bootTime()
        switch try await self.asking({ () throws(NodeError) in
            try await self.node.tables.change(batch)
        }) {
        case .applied: return SystemClock.bootTime() - began < Limit.claiming ? row : nil
        case .conflict: return nil
        case .full, .invalid:
            throw TokenFailure(
                "the cluster cannot keep another refresh token", remedy: "use client credentials")
        }
    }

    /// Stores the answer and releases the claim. A successful answer may contain the only valid
    /// refresh token, so this method then waits for a quorum.
    private func store(
        _ answer: TokenAnswer, of exchange: TokenExchange, _ claimed: RefreshGrant,
        _ keyring: SealKeyring
    ) async throws(TokenFailure) {
        while true {
            do throws(NodeError) {
                let batch = Self.batch(
                    answer, exchange, claimed, keyring,
                    try await self.node.tables.rows(RefreshGrant.self))
                if batch.isEmpty { return }
                if case .applied = try await self.node.tables.change(batch) { return }
            } catch {
                guard answer.isGranted else { return }  // the claim is taken over in time
                if error == .stopping { throw Self.failure(error) }
            }
            await Periodic.wait(Limit.poll)
        }
    }

    private static func batch(
        _ answer: TokenAnswer, _ exchange: TokenExchange, _ claimed: RefreshGrant,
        _ keyring: SealKeyring, _ rows: [Versioned<RefreshGrant>]
    ) -> TableBatch {
        let found = rows.first { $0.row.given == claimed.given }
        let condition = TableBatch.Condition.unchanged(found)
        var (row, batch) = (found?.row ?? claimed, TableBatch())
        let isOwn = found?.row.claim == claimed.claim
        if isOwn || found == nil { row.claim = nil }
        // After a takeover, the other node may have stored a successor first. That one stays.
        guard answer.isGranted, row.replacements == claimed.replacements else {
            if isOwn, row.rank == 0 {
                batch.delete(RefreshGrant.self, row.key, if: condition)
            } else if isOwn {
                batch.put(row, if: condition)
            }
            return batch
        }
        let newest = answer.refreshToken ?? exchange.refreshToken ?? ""
        if newest != exchange.refreshToken { row.replacements += 1 }
        if row.rank == 0 { row.rank = (rows.map(\.row.rank).max() ?? 0) + 1 }
        row.refreshToken = keyring.seal(Array(newest.utf8), for: RefreshGrant.table, row.key)
        if case .success(let token) = answer.access {
            let bytes = Self.encoded(token, for: exchange.client)
            row.accessToken = keyring.seal(bytes, for: RefreshGrant.table, row.key)
        }
        batch.put(row, if: condition)
        return batch
    }

    // MARK: Its secrets.

    private static func refreshToken(
        in row: RefreshGrant, _ client: OAuthClient, _ keyring: SealKeyring
    ) throws(TokenFailure) -> String {
        if row.replacements == 0, row.given == Self.digest([client.refreshToken]) {
            return client.refreshToken
        }
        guard let bytes = Self.open(row.refreshToken, row, keyring) else {
            throw TokenFailure(
                "the newest refresh token was lost with the seal key",
                remedy: TokenExchange.newTokenRemedy)
        }
        return bytes.utf8Text
    }

    private static func open(_ sealed: Sealed?, _ row: RefreshGrant, _ keyring: SealKeyring)
        -> [UInt8]?
    {
        // The keyring is the newest, so what it does not open is lost.
        sealed.flatMap { try? keyring.open($0, for: RefreshGrant.table, row.key) }
    }

    /// Settings with another scope or secret get their own access token, which tests those values.
    private static func purpose(_ client: OAuthClient) -> String {
        let credential = client.secret + client.certificate
        return Self.digest([client.url.description, client.id, credential, client.scope])
    }

    private static func encoded(_ token: AccessToken, for client: OAuthClient) -> [UInt8] {
        var writer = ByteWriter()
        writer.string(Self.purpose(client))
        writer.string(token.text)
        writer.u64(UInt64(bitPattern: token.askedAt.milliseconds))
        writer.milliseconds(token.lifetime)
        return writer.bytes
    }

    private static func accessToken(
        in row: RefreshGrant, for client: OAuthClient, _ keyring: SealKeyring
    ) -> AccessToken? {
        guard var reader = Self.open(row.accessToken, row, keyring).map({ ByteReader($0) }) else {
            return nil
        }
        do {
            guard try reader.string() == Self.purpose(client) else { return nil }
            return AccessToken(
                text: try reader.string(),
                askedAt: WallTime(milliseconds: Int64(bitPattern: try reader.u64())),
                lifetime: try reader.milliseconds())
        } catch {
            return nil  // another one is asked for
        }
    }

    private static func digest(_ texts: [String]) -> String {
        SHA256.digest(Array(texts.joined(separator: "\n").utf8)).hex
    }

    // MARK: The node.

    private func asking<Value: Sendable>(
        _ body: () async throws(NodeError) -> Value
    ) async throws(TokenFailure) -> Value {
        do { return try await body() } catch { throw Self.failure(error) }
    }

    private static func failure(_ error: NodeError) -> TokenFailure {
        let reason = "the cluster cannot keep refresh tokens"
        guard case .conflict(let text) = error else {
            return TokenFailure(
                "\(reason) without a quorum", remedy: "see posthouse cluster status")
        }
        return TokenFailure("\(reason) now", remedy: text)
    }
}
