// Checkup+Accounts.swift - compares the SPF records of accounts' domains with the source addresses.
//
// A customer's SPF record may list the addresses that the cluster had when the customer published
// it. A node that was added later would then send that customer's mail against the record. Each
// node therefore reads these records, and mail avoids the addresses that its record leaves out.
//
// For example, shop.example allows the addresses of a and b. After c has joined, the mail of
// shop.example leaves from a and b, and `doctor` names the domain.
//
// Limits    the cluster has room for `Threshold.Limit.domainCharges` such findings. If more
//           accounts leave out an address than its share of that room, all mail avoids the address.

import API
import Charges
import DNSPlanning
import Management
import Networking
import NodeAPI
import Operations
import Primitives
import Settings

extension Checkup {
    private enum AccountLimit {
        /// This many domains are looked up at the same time.
        static let batch = 100
        static let namedDomains = 10
    }

    /// What the SPF record of an account's domain says about the addresses of the account's mail.
    struct AccountRecord {
        let domain: String
        let account: String
        /// The record allows other addresses, but not these. Nil means that a lookup has failed.
        let forbidden: [SendingSources.Source]?
    }

    /// With return addresses or a smart host, no receiver compares these records with the nodes.
    ///
    /// - Parameter time: the domains that are left after this time count as failed lookups.
    func accountRecords(_ settings: Settings, _ nodes: SendingNodes, within time: Duration)
        async throws -> [AccountRecord]
    {
        let deadline = SystemClock.bootTime() + time
        guard !settings.feedback.isOn, settings.generalRoute?.isDirect != false else { return [] }
        var groups: [[String]: [(domain: String, account: String)]] = [:]
        for (domain, account) in try await self.domains.verifiedDomainsOfAccounts() {
            let pools = try await self.pools(of: account, settings)
            groups[pools, default: []].append((domain, account))
        }
        var records: [AccountRecord] = []
        for (pools, domains) in groups {
            var sending = nodes
            sending.pools = pools
            for batch in domains.slices(of: AccountLimit.batch) {
                guard SystemClock.bootTime() < deadline else {
                    records += batch.map { AccountRecord(domain: $0, account: $1, forbidden: nil) }
                    continue
                }
                records += try await self.compute(settings, isFresh: true) { zone in
                    let sources = sending.sources(for: "", zone)
                    return batch.map { domain, account in
                        let forbidden = sources.forbidden(by: domain, zone)
                        return AccountRecord(domain: domain, account: account, forbidden: forbidden)
                    }
                }
            }
        }
        return records.sorted { ($0.domain, $0.account) < ($1.domain, $1.account) }
    }

    /// Lists the accounts' domains whose mail cannot use all its addresses.
    func accountChecks(_ settings: Settings, _ nodes: SendingNodes, within time: Duration) async
        -> [Check]
    {
        let remedy = "run posthouse dns DOMAIN --account NAME"
        // The other checks are still worth showing after a failure.
        guard let records = try? await self.accountRecords(settings, nodes, within: time) else {
            return [Check(.unknown, "spf", "the accounts' domains are not checked", remedy: remedy)]
        }
        let wrong = records.filter { $0.forbidden?.isEmpty == false }
        var checks = wrong.prefix(AccountLimit.namedDomains).map { record in
            let addresses = (record.forbidden ?? []).map(\.address.description)
            return Check(
                .warning, "spf",
                "the SPF record of \(record.domain) (account \(record.account)) does not allow "
                    + "\(addresses.joined(separator: ", ")), so its mail uses the other addresses",
                remedy: "run posthouse dns \(record.domain) --account \(record.account)")
        }
        let rest = wrong.dropFirst(AccountLimit.namedDomains).map(\.domain)
        if !rest.isEmpty {
            let text = "these domains leave out addresses too: \(rest.joined(separator: ", "))"
            checks.append(Check(.warning, "spf", text, remedy: remedy))
        }
        if case let count = records.count(where: { $0.forbidden == nil }), count > 0 {
            let text = "\(count) of the accounts' domains could not be checked"
            checks.append(Check(.warning, "spf", text, remedy: remedy))
        }
        return checks
    }

    /// Returns the problems that the accounts' records have with the addresses of one node.
    static func problems(in records: [AccountRecord], of node: String) -> [NodeStanding.Problem] {
        let pairs = records.flatMap { record in (record.forbidden ?? []).map { ($0, record) } }
        let groups = Dictionary(grouping: pairs, by: \.0)
        let room = Threshold.Limit.domainCharges / max(1, groups.count)
        return groups.filter { $0.key.node == node }.flatMap { source, pairs in
            let accounts = Dictionary(grouping: pairs.map(\.1), by: \.account).sortedByKey
            guard accounts.count <= room else {
                let text = "the SPF records of \(accounts.count) accounts do not allow it"
                return [NodeStanding.Problem(address: source.address, domain: nil, text: text)]
            }
            // An account with many domains must not use the room of the others.
            let share = pairs.count <= room ? room : room / accounts.count
            return accounts.flatMap { $0.value.prefix(share) }.map {
                NodeStanding.Problem(source.address, forbiddenBy: $0.domain)
            }
        }
    }
}
