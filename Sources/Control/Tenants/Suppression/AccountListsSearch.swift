// AccountListsSearch.swift - reads the suppression lists of many accounts, one after another.
//
// Support staff get an address from a person who misses mail, and rarely know the sender's account.
// The table is sorted by account, so the search asks each list in turn. A page ends when it is full
// or has cost enough, and its cursor names the account at which the search goes on.
//
// Format    a cursor is two commas, the account, a comma, and the position in that account's list.

import Cluster
import MailQueue
import NodeAPI
import QueueModel
import Tables

struct AccountListsSearch {
    /// No position in a single list begins so.
    private static let mark = ",,"
    /// One request looks at about this many entries at most.
    private static let costMax = 100_000
    /// Opening a list costs as much as this many entries.
    private static let listCost = 50

    private let scope: AccountScope
    private var filter: SuppressionFilter
    /// The first account to read.
    private var start = ""
    /// An earlier page has finished the caller's own list.
    let isUnderWay: Bool

    init(_ scope: AccountScope, _ filter: SuppressionFilter) throws(NodeError) {
        self.scope = scope
        self.filter = filter
        self.filter.after = nil
        if let address = filter.address {
            self.filter.address = try SuppressionService.canonical([address])[0]
        }
        self.isUnderWay = filter.after?.hasPrefix(Self.mark) == true
        guard self.isUnderWay, let rest = filter.after?.dropFirst(Self.mark.count) else { return }
        let parts = rest.split(separator: ",", maxSplits: 1)
        self.start = parts.first.map(String.init) ?? ""
        self.filter.after = parts.dropFirst().first.map(String.init)
    }

    /// - Parameter limit: with 0, only `next` tells whether a list is left.
    func page(limit: Int, in service: SuppressionService) async throws(NodeError)
        -> (entries: [(account: String, entry: SuppressionEntry)], next: String?)
    {
        try await service.node.readBarrier()
        let owners = await service.node.peek { queue, _ in
            queue.records.tables.owners(in: AccountSuppression.table)
        }
        var entries: [(account: String, entry: SuppressionEntry)] = []
        var cost = 0
        for name in owners where !name.isEmpty && name >= self.start && self.scope.lists(name) {
            guard entries.count < limit, cost < Self.costMax else {
                return (entries, Self.mark + name)
            }
            var filter = self.filter
            if name != self.start { filter.after = nil }
            let page = try await service.page(ofAccount: name, filter, limit: limit - entries.count)
            // The name may have passed to another platform's account during the read.
            guard self.scope.lists(name) else { continue }
            entries += page.entries.map { (name, $0) }
            if let next = page.next { return (entries, "\(Self.mark)\(name),\(next)") }
            cost += Self.listCost + (filter.address == nil ? page.total : 0)
        }
        return (entries, nil)
    }
}
