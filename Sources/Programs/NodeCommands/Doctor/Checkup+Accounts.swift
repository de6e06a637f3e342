// Checkup+Accounts.swift - checks the domains of accounts, and their SPF records.
//
// The operator publishes the records of its own accounts, so their faults fail `doctor`. The fault
// of a customer's domain is that customer's, and is only a warning. There may be thousands of
// customers, so `doctor` reports the leader's last check of their DKIM records.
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

package import API
import Charges
import DNSPlanning
import Management
import Networking
import NodeAPI
import Operations
import Primitives
import QueueModel
import Settings

extension Checkup {
    private enum AccountLimit {
        /// This many domains are looked up at the same time.
        static let batch = 100
        static let namedDomains = 10
        /// `doctor` gives the lookups this much time, so that it answers within half a minute.
        static let time = Duration.seconds(20)
        /// A batch gets an equal share of the time that is left, but at least this.
        static let batchTime = Duration.seconds(2)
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
        let rows = try await self.domains.rowsOfAccounts().filter(\.isVerified)
        for row in rows {
            let pools = try await self.pools(of: row.account, settings)
            groups[pools, default: []].append((row.name, row.account))
        }
        var records: [AccountRecord] = []
        for (pools, domains) in groups {
            var sending = nodes
            sending.pools = pools
            for batch in domains.slices(of: AccountLimit.batch) {
                let left = deadline - SystemClock.bootTime()
                guard left > .zero else {
                    records += batch.map { AccountRecord(domain: $0, account: $1, forbidden: nil) }
                    continue
                }
                // One customer's dead name server must not use up the time of all others.
                let share = left * batch.count / (rows.count - records.count)
                let time = min(max(share, AccountLimit.batchTime), left, DNSClient.time)
                records += try await self.compute(settings, isFresh: true, within: time) { zone in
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

    func accountChecks(_ settings: Settings, _ nodes: SendingNodes) async -> [Check] {
        do {
            async let records = self.accountRecords(settings, nodes, within: AccountLimit.time)
            let planned = try await self.domains.accountDomainsToPlan(isConfined: false) { _ in true
            }
            let own = try await self.planners(of: planned.ofOwnAccounts, Reader(), settings, nodes)
            var checks: [Check] = []
            if !own.isEmpty {
                let plan = try await self.compute(
                    settings, isFresh: true, within: AccountLimit.time
                ) {
                    DomainPlanner.plan(of: own, $0)
                }
                checks = self.checks(in: plan)
            }
            let others = try await self.domains.rowsOfAccounts().filter { row in
                !planned.ofOwnAccounts.contains {
                    $0.domain == row.name && $0.account == row.account
                }
            }
            return checks + Self.verificationChecks(others) + Self.spfChecks(try await records)
        } catch {
            let remedy = "run posthouse doctor --account NAME"
            return [
                Check(.unknown, "dkim", "the accounts' domains are not checked", remedy: remedy)
            ]
        }
    }

    package func checks(in plan: DNSPlanDocument) -> [Check] {
        guard !plan.domains.isEmpty else {
            return [Check(.ok, "dkim", "the account has no domain")]
        }
        // The return path is optional.
        let checks = plan.records.filter { $0.purpose != "return_path" }.map { record in
            var check = Finding(record).withRemedy
            check.account = record.account
            return check
        }
        guard !plan.isComplete else { return checks }
        let text = "only the first \(plan.domains.count) domains are checked"
        return checks + [Check(.warning, "dkim", text, remedy: "run posthouse dns DOMAIN")]
    }

    /// Lists the accounts' domains that cannot send, or soon cannot.
    private static func verificationChecks(_ rows: [SigningDomain]) -> [Check] {
        let wrong = rows.filter { !$0.isDisabled && (!$0.isVerified || $0.endOfGrace != nil) }
        let checks = wrong.prefix(AccountLimit.namedDomains).map { row in
            let state =
                row.isVerified
                ? "has lost its DKIM record, so its mail will be refused"
                : "is not verified, so its mail is refused"
            var check = Check(
                .warning, "dkim", "\(row.name) \(state)",
                remedy: "run posthouse dns \(row.name) --account \(row.account)")
            check.account = row.account
            return check
        }
        guard wrong.count > checks.count else { return checks }
        let text = "\(wrong.count) of the accounts' domains lack their DKIM records"
        return checks + [Check(.warning, "dkim", text, remedy: "run posthouse domain list")]
    }

    /// Lists the accounts' domains whose mail cannot use all its addresses.
    private static func spfChecks(_ records: [AccountRecord]) -> [Check] {
        let remedy = "run posthouse dns DOMAIN --account NAME"
        let wrong = records.filter { $0.forbidden?.isEmpty == false }
        var checks = wrong.prefix(AccountLimit.namedDomains).map { record in
            let addresses = (record.forbidden ?? []).map(\.address.description)
            var check = Check(
                .warning, "spf",
                "the SPF record of \(record.domain) does not allow "
                    + "\(addresses.joined(separator: ", ")), so its mail uses the other addresses",
                remedy: "run posthouse dns \(record.domain) --account \(record.account)")
            check.account = record.account
            return check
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
