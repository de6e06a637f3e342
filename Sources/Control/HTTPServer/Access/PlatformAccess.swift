// PlatformAccess.swift - makes a platform's request that of one of its accounts.
//
// Order     `RouteList` calls `actingForAccount` after it has read a request, around every handler.
// Why       a handler then needs to know nothing of platforms: it sees an account's `manage` key.
// Rule      at an endpoint that `spansAccounts`, a request without an account is for the whole
//           platform. Its `account` is then `platform:NAME`, which owns the platform's own rows.
// See       PlatformGrant; Docs/Internals/Access.md#platforms.

import API
import Cluster
import HTTPTypes
import Hummingbird
import HummingbirdCore
import Primitives
package import QueueModel
import Synchronization

/// One for each request with a platform's key.
final class PlatformAccess: Sendable {
    let name: String
    fileprivate let grant = Mutex<PlatformGrant?>(nil)

    init(_ name: String) { self.name = name }

    /// All its accounts count as one against the limits of the port. No account has such a name.
    var share: String { "(platform \(self.name))" }

    /// Never nil, so that no code can take a platform for an operator.
    var account: String { self.grant.withLock { $0?.account.name } ?? Platform.owner(self.name) }
}

extension Call {
    /// The platform's name if the caller is a platform that has named none of its accounts.
    package var wholePlatform: String? { self.account.flatMap { Platform.name(ofOwner: $0) } }

    /// Whether the caller is a platform, and this is one of its active accounts.
    package func isPlatform(of account: String) -> Bool {
        self.caller.platformAccess.flatMap { self.grant(of: account, $0) } != nil
    }

    /// The accounts that a list covers: all for an operator, and its own for a platform. Nil if the
    /// request names one owner, or has an account's key.
    package var listedAccounts: AccountScope? {
        guard self.request.uri.queryParameters["account"] == nil,
            self.headers[Self.accountField] == nil, !self.isConfined || self.wholePlatform != nil
        else { return nil }
        let holder = self.wholePlatform.map(AccountScope.Holder.platform) ?? .operators
        return AccountScope(holder) { [node = self.node] in node.account($0) }
    }

    private static var noSuchAccount: APIError {
        APIError(.noSuchAccount, "this key has no account of that name")
    }

    /// An unset variable must not turn a request for one account into one for all.
    func refuseNullAccount(in body: JSON) throws(APIError) {
        let mayMeanAll =
            self.caller.platformAccess == nil
            ? self.endpoint.name == API.createWebhook.declaration.name && self.defaultAccount == nil
            : self.endpoint.spansAccounts
        guard mayMeanAll,
            body["account"]?.isNull == true, self.headers[Self.accountField] == nil,
            self.request.uri.queryParameters["account"] == nil
        else { return }
        throw APIError.invalid("account is null; name an account, or leave the member out")
    }

    /// `any`: one check serves all types of bodies.
    func actingForAccount(
        body: any Document, _ handler: () async throws -> Response
    ) async throws -> Response {
        let field = self.headers[Self.accountField]
        guard let access = self.caller.platformAccess else {
            if let field { try self.checkNamedAccount(field) }
            return try await handler()
        }
        if self.endpoint.isForPlatforms { return try await handler() }
        let json = body.json
        let inQuery = self.request.uri.queryParameters["account"].map { String($0) }
        let given = [field, inQuery, json["account"]?.asText, json["filter"]?["account"]?.asText]
        let names = Set(given.compactMap { $0?.lowercased() })
        if names.isEmpty, self.endpoint.permission == .identify { return try await handler() }
        if self.endpoint.spansAccounts, names.isSubset(of: [Platform.owner(access.name)]) {
            return try await handler()
        }
        guard let name = names.first, names.count == 1 else {
            throw APIError.invalid(
                "a platform's request names one account: with ?account=NAME or the header field "
                    + "\(API.accountField), and in a command with --account or $POSTHOUSE_ACCOUNT")
        }
        if self.grant(of: name, access) == nil { await self.node.catchUp() }
        guard let grant = self.grant(of: name, access) else { throw Self.noSuchAccount }
        access.grant.withLock { $0 = grant }
        return try await PlatformGrant.$current.withValue(grant) { try await handler() }
    }

    /// Throws if the account that a platform has chosen is no longer its own.
    func checkGrant() throws(APIError) {
        guard let access = self.caller.platformAccess, let grant = access.grant.withLock({ $0 }),
            !grant.holds(for: self.node.account(grant.account.name))
        else { return }
        throw Self.noSuchAccount
    }

    private func grant(of account: String, _ access: PlatformAccess) -> PlatformGrant? {
        PlatformGrant(self.node.account(account), to: access.name)
    }

    /// If the field were ignored, an operator's request for one account would act on all.
    private func checkNamedAccount(_ name: String) throws(APIError) {
        guard self.caller.credential != .none else { return }
        guard self.isConfined else {
            throw .invalid("\(API.accountField) ($POSTHOUSE_ACCOUNT) needs a platform's key")
        }
        _ = try self.account(named: name)
    }

    private static let accountField: HTTPField.Name = {
        guard let name = HTTPField.Name(API.accountField) else { unreachable("it is a token") }
        return name
    }()
}
