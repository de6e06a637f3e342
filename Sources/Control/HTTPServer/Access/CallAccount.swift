// CallAccount.swift - confines an HTTP request to the account of its API key.
//
// Accounts are customers or applications that share the cluster, and must not see each other's
// data. They use the same endpoints as operators, who may see everything. The handler of an
// endpoint that declares `isForAccounts` must therefore take the caller's account from `account`,
// and pass any account name in the request through `account(named:)`.
//
// For example, a key of the account `shop` gets `shop` whether its request names that account or
// none. If the request names `billing`, it fails with the same error whether or not `billing`
// exists. An operator gets whichever name the request contains.
//
// `claimShare` also limits an account's concurrent requests, so that one account cannot occupy the
// whole port.
//
// See       Docs/Internals/Access.md#confinement.

package import API
import QueueModel
import Settings

extension Call {
    /// The only account whose data the caller may see and change, or nil for an operator.
    package var account: String? { self.caller.account }

    /// The account that owns new mail or a new webhook, unless the request names one.
    package var defaultAccount: String? {
        self.account ?? (self.rules.isDev ? Settings.devAccount : nil)
    }

    /// This is true if the caller acts for an account instead of as an operator.
    package var isConfined: Bool { self.account != nil }

    /// The caller's account is one of the operator's own, and not a customer's.
    package var hasOwnAccount: Bool { self.account.flatMap(self.node.account)?.isOwn == true }

    /// Checks a further permission, for a handler whose result depends on the caller's role.
    package func has(_ permission: Permission) async -> Bool {
        await self.caller.has(permission)
    }

    package var isOnAPIPort: Bool { self.port.kind == .api }

    /// The platform towards whose share of the port this request counts.
    var platformOfShare: String? {
        if let platform = self.caller.platform { return platform }
        guard let account = self.caller.key?.account, !account.isEmpty,
            let platform = self.node.account(account)?.platform, !platform.isEmpty
        else { return nil }
        return platform
    }

    /// Counts the request as its account's, or else as the operator's.
    ///
    /// - Parameter permission: the permission that the request needs, if its body determines that.
    package func claimShare(needing permission: Permission? = nil) throws(APIError) {
        let account = self.caller.share
        // A cancellation takes a log entry, and may search the history.
        let isQuery =
            permission ?? self.endpoint.permission != .send || self.endpoint.method == .delete
        if self.port.clients.begin(
            on: self.context.channel, by: account, of: self.platformOfShare, isQuery: isQuery)
        {
            return
        }
        self.changedNothing()
        throw APIError(
            .busy, "this account has \(ClientLimit.queriesPerAccount) requests in progress already")
    }

    /// Returns the account that a request refers to. An operator's `name` is returned unchecked.
    ///
    /// - Throws: if a confined caller names another account, whether or not that account exists.
    package func account(named name: String?) throws(APIError) -> String? {
        guard let own = self.account else { return name }
        guard name == nil || name?.lowercased() == own else {
            throw APIError(.noSuchAccount, "this key has no account of that name")
        }
        return own
    }
}
