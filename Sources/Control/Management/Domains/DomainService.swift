// DomainService.swift - lists, shows and checks the domains that have DKIM keys.
//
// Receivers can verify a DKIM signature only after the domain's owner has published the key in the
// DNS. This service tells the owner which records to publish, and whether they were found. It
// combines the replicated table of domains with answers from the DNS.
//
// For example, an account publishes its record and then requests example.com. `show` looks the
// record up, waits for at most 5 seconds, and stores any change. If the account has used up its
// allowance of lookups, it gets the result of the last check, or an error if it demanded a new one.
//
// Each row's key begins with its owner, which is an account or the operator. A request reads only
// the rows of its own owner, but the lists of an operator or a platform go on with their accounts.
// Key files belong to the operator, so accounts never see them.
//
// See       DomainService+Changes, DomainService+DNS, DomainService+Files;
//           Docs/Internals/Secrets.md#dkim.

package import API
package import Cluster
package import DKIM
import MailQueue
package import Networking
import QueueModel
package import Settings
import Synchronization
import Tables
package import Tenants

/// Each node has one service, which any thread may use.
/// An `account` is the name that a request gives for an account, which may not exist. Nil
/// means the operator. `isConfined` says that the account itself asks, so its allowance counts.
package final class DomainService: SESDomains {
    /// The dictionary has the DNS answer for each selector.
    typealias Answers = [String: Result<[String], DNSFailure>]

    enum Limit {
        /// How long a request waits for the DNS.
        static let timeout = Duration.seconds(5)
    }

    /// Begins a cursor among the accounts' domains. It sorts after every domain.
    private static let accountsPart = "~"

    private struct Parts {
        let resolver: Resolver
        let input: KeyFileInput
        let checks: Task<Void, Never>
    }

    let node: NodeAccess
    let tokens: ReportTokens
    let gate = DomainGate()
    /// Commands must not change what these settings declare.
    let settings: Mutex<Settings>
    private let parts = Mutex<Parts?>(nil)

    package init(_ node: NodeAccess, _ settings: Settings, _ tokens: ReportTokens) {
        (self.node, self.tokens) = (node, tokens)
        self.settings = Mutex(settings)
    }

    package func use(_ settings: Settings) { self.settings.withLock { $0 = settings } }

    /// Call once, before the node starts.
    package func start(_ settings: Settings, resolver: Resolver, signer: some KeyFileObserver) {
        let input = KeyFileInput(self.node, settings, signer: signer)
        self.parts.withLock {
            $0 = Parts(
                resolver: resolver, input: input, checks: Task { await DomainChecks(self).run() })
        }
    }

    package func stop() { self.parts.withLock { $0?.checks }?.cancel() }

    var resolver: Resolver? { self.parts.withLock { $0?.resolver } }
    var input: KeyFileInput? { self.parts.withLock { $0?.input } }

    /// The operator's rows have the empty name.
    static func key(_ domain: String, of account: String?) -> RowKey {
        SigningDomain.key(domain, account: account ?? "")
    }

    /// Returns the domain in lower case and A-labels, without a final dot.
    static func name(_ text: String) throws(APIError) -> String {
        guard let name = KeyName(domain: text, selector: "s")?.domain,
            name.split(separator: ".").last?.allSatisfy(\.isNumber) == false
        else {
            let shown = String(text.prefix(300)).debugDescription
            throw .invalid("\(shown) is not a domain like example.com")
        }
        return name
    }

    // MARK: Reading.

    package func list(_ query: DomainQuery, for account: String?) async throws -> DomainsDocument {
        try await self.checkAccount(account)
        let files = await self.keysOfFiles(of: account)
        let limit = query.limit ?? DomainQuery.usualLimit
        let (stored, view) = try await self.node.readLastKnown { queue, now in
            (
                StoredKeys(queue.records.tables).domains,
                queue.records.tables.view(of: SigningDomain.table, at: now)
            )
        }
        var (names, end): ([String], String?)
        if let domain = query.domain {
            (names, end) = ([try Self.name(domain)], nil)
        } else {
            let page = view.page(
                prefix: RowKey(account ?? ""), after: query.after.map { Self.key($0, of: account) },
                limit: limit)
            let kept = page.rows.compactMap { stored[$0.key]?.name }
            end = page.next == nil ? nil : kept.last
            names = Set(kept + files.own.keys).sorted()
        }
        names.removeAll { name in
            guard name > query.after ?? "", name <= end ?? name else { return true }
            return stored[Self.key(name, of: account)] == nil
                && !files[name].contains { $0.isInUse || query.includesAdopted == true }
        }
        var answer = DomainsDocument()
        answer.domains = names.prefix(limit).map {
            self.document(stored[Self.key($0, of: account)] ?? SigningDomain($0), files: files[$0])
        }
        answer.next = names.count > limit ? answer.domains.last?.domain : end
        return answer
    }

    /// The owner's domains, and then those of the accounts in `scope`.
    func list(_ query: DomainQuery, for owner: String?, and scope: AccountScope?) async throws
        -> DomainsDocument
    {
        var answer = try await self.list(query, for: owner)
        guard let scope, answer.next == nil else { return answer }
        var after = RowKey()
        if let cursor = query.after, cursor.hasPrefix(Self.accountsPart),
            let slash = cursor.lastIndex(of: "/")
        {
            let account = String(cursor[..<slash].dropFirst())
            after = Self.key(String(cursor[slash...].dropFirst()), of: account)
        }
        let name = try query.domain.map(Self.name)
        let rest = try await self.rowsOfAccounts().filter {
            $0.name == name ?? $0.name && $0.key > after && scope.lists($0.account)
        }
        let rows = rest.prefix((query.limit ?? DomainQuery.usualLimit) - answer.domains.count)
        answer.accountDomains = rows.map { self.document($0, files: []) }
        if rows.count < rest.count {
            answer.next = Self.accountsPart + (rows.last.map { "\($0.account)/\($0.name)" } ?? "")
        }
        return answer
    }

    /// - Parameter mustAsk: above the account's allowance of lookups, throw. Else the answer has
    ///   what the last check has found.
    package func show(
        _ text: String, for account: String?, isConfined: Bool, mustAsk: Bool = false
    ) async throws -> DomainDocument {
        let name = try Self.name(text)
        let delay = await self.gate.delayOfCheck(by: account, isConfined: isConfined)
        if let delay, mustAsk {
            throw APIError.tooManyChecks(retryAfter: delay)
        }
        if delay == nil { _ = await self.node.tryReadBarrier() }
        try await self.checkAccount(account)
        let files = await self.keysOfFiles(of: account)[name]
        let stored = try await self.node.readLastKnown { queue, _ in
            StoredKeys(queue.records.tables).domains[Self.key(name, of: account)]
        }
        guard stored != nil || files.contains(where: \.isInUse) else {
            throw APIError.noSuchDomain(name, of: account)
        }
        if delay != nil, let stored { return self.document(stored, files: []) }
        let (row, answers) = await self.check(
            stored ?? SigningDomain(name), also: files.map(\.key.name.selector),
            timeout: Limit.timeout)
        return self.document(row, files: files, answers)
    }
}

extension APIError {
    static func tooManyChecks(retryAfter delay: Duration) -> Self {
        Self(
            .tooManyDomainRequests, "the account has asked for too many checks lately",
            retryAfter: delay)
    }

    static func noSuchDomain(_ name: String, of account: String?) -> Self {
        guard let account else {
            return Self(
                .noSuchDomain,
                "\(name) has no DKIM key of its own; if an account has added the domain, "
                    + "give --account, and otherwise run posthouse domain add \(name)")
        }
        return Self(.noSuchDomain, "account \(account) has not added the domain \(name)")
    }
}
