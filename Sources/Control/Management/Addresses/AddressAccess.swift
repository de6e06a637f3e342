// AddressAccess.swift - decides whose data a request to show or erase an address reaches.
//
// An operator reaches all data. A platform or an account needs the operator's grant, because an
// erasure also removes events that the operator may need as evidence. Such a customer reaches only
// its own accounts, and each node works on one of its requests at a time.
//
// For example, after `platform update mall --personal-data`, the keys of `mall` can erase an
// address in all its accounts or in one of them. An account's own keys need the account's grant.
//
// See       ErasingCustomer; Docs/Guides/PersonalData.md#let-customers-show-and-erase.

import API
import Cluster
import Directories
import HTTPServer
import MailQueue
import QueueModel
import Settings
import Tables
import Tenants

extension AddressService {
    /// Returns the value for `Person.account`.
    ///
    /// - Parameter name: the account that the request names.
    func reach(of call: Call, naming name: String?) async throws -> String? {
        guard let account = try call.account(named: name)?.lowercased() else { return nil }
        guard call.isConfined else {
            guard !account.isEmpty else { throw APIError.invalid("account takes a name") }
            try await self.accounts.require(account)
            return account
        }
        guard await call.has(.erase) else {
            throw APIError(.forbidden, "an account's key needs the role manage for this request")
        }
        let platform = call.caller.platform
        var isGranted = self.accounts.row(account)?.options.handlesPersonalData == true
        if let platform, !isGranted {
            let found = try await self.node.tables.row(Platform.self, RowKey(platform))
            isGranted = found?.row.handlesPersonalData == true
        }
        guard isGranted else {
            throw APIError(
                .forbidden,
                "ask the operator to grant personal_data to your "
                    + (platform == nil ? "account" : "platform"))
        }
        let holder = try call.scope(in: self.accounts).holder
        // The request may have waited while its key was revoked, or its account was replaced.
        try call.checkKey()
        return ErasingCustomer(platform: platform, holder).text
    }

    /// Gives a customer's person the accounts that the customer has.
    func scoped(_ given: Person) -> Person { given.scoped(in: self.accounts) }

    func inTurn<Value>(of call: Call, _ work: () async throws -> Value) async throws -> Value {
        guard let name = call.caller.platform.map(Platform.owner) ?? call.account else {
            return try await work()
        }
        await self.turns.begin(name)
        defer { Task { await self.turns.end(name) } }
        return try await work()
    }

    /// Returns true if the request is for a whole platform that has lost an account which it
    /// created, and nil otherwise. The result must not depend on data that is no longer its own.
    func hasFormerAccounts(_ call: Call) async throws -> Bool? {
        guard let name = call.wholePlatform,
            let platform = try await self.node.tables.row(Platform.self, RowKey(name))
        else { return nil }
        let rows = try await self.node.lastKnownRows(AccountRow.self)
        let left = rows.all().count(where: { $0.platform == name && $0.isMadeByPlatform })
        return UInt64(left) < platform.row.accountsMade ? true : nil
    }

    func checkLimits(erasing people: People) async throws {
        guard let customer = ErasingCustomer(text: people.account ?? "") else { return }
        let unfinished = await self.unfinishedRequests()
        let (rows, now) = await self.node.peek {
            ($0.records.tables.rows(HistoryErasure.self, at: $1), $1)
        }
        let excess = customer.excess(
            erasing: people.all.count, unfinished: unfinished, finished: rows.all(), at: now)
        guard let excess else { return }
        throw APIError(
            .tooManyErasures, "the limit is \(excess.limit); try again later, or ask the operator",
            retryAfter: excess.wait)
    }
}

extension People {
    /// A customer learns that some node is concerned, but not the names or the number of nodes.
    func shown(nodes: [String]) -> [String] {
        self.isConfined && !nodes.isEmpty ? ["(hidden)"] : nodes
    }
}
