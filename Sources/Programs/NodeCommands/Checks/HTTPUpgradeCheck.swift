// HTTPUpgradeCheck.swift - finds HTTP mail that a node before 0.7.0 accepts, and this one refuses.
//
// Two defaults can stop such mail. Unprivileged local users need a key once operators have keys,
// and a filter without a stated scope gets the HTTP mail of keys. Neither matters without such
// clients, so the check looks for them in the running node's history.
//
// Limits    `Limit`. A node without a history shows no clients.

import API
import CLI
import Glibc
import NIOCore
import NIOPosix
import Networking
import NodeAPI
import Primitives
import Settings

struct HTTPUpgradeCheck {
    private enum Limit {
        /// Events are listed from the oldest. On a busy node, the short periods ensure that the
        /// latest events are read before `reading` is over.
        static let periodHours: [Int64] = [1, 24, 7 * 24]
        static let reading = Duration.seconds(30)
        static let pageEvents = 5000
        static let connecting = Duration.seconds(3)
    }

    let settings: Settings
    let running: AdminClient

    var faults: [SettingsFault] {
        guard self.running.runsRelease(before: 7) else { return [] }
        return self.keylessFaults + self.filterFaults
    }

    // MARK: Local users without a key

    private var keylessFaults: [SettingsFault] {
        // With an admin token, or on a network address, these clients are refused already.
        guard self.settings.admin.tokenFile.isEmpty,
            let port = IPAddress(self.settings.admin.listen.host), port.isLoopback,
            !self.settings.sso.proxies.isEmpty || self.hasOperatorKeys
        else { return [] }
        let socket = AdminSocket(data: self.settings.node.data).path
        var facts = stat()
        let relayUser = Self.name(of: stat(socket, &facts) == 0 ? facts.st_uid : geteuid())
        let privileged = [Self.name(of: 0), relayUser].withoutDuplicates
        var latest: [String: String] = [:]
        self.readHTTPMail(from: port.isV4 ? "127.0.0.0/8" : "::1") { event in
            if let user = event.client.localUser, !privileged.contains(user) {
                latest[user] = max(latest[user] ?? "", event.time)
            }
            return true
        }
        return latest.sorted { $0.key < $1.key }.map { user, time in
            SettingsFault(
                what: "the local user \(user) has sent mail over HTTP without a key, last at "
                    + "\(time), and this release refuses that because the relay has an operator's "
                    + "key or single sign-on",
                remedy: "give the program a key (posthouse key create NAME --role operate, or an "
                    + "account's key) to send as Authorization: Bearer TOKEN, or let it use "
                    + "sendmail or SMTP, or run it as \(privileged.joined(separator: " or ")) "
                    + "with the socket \(socket); if that user is a reverse proxy, its visitors "
                    + "have sent the mail. Past mail stays in the history, so when all programs "
                    + "are changed, finish the upgrade with systemctl restart posthouse")
        }
    }

    private var hasOperatorKeys: Bool {
        var query = KeysQuery()
        query.isOnlyOperators = true
        query.limit = 1
        // If the node cannot tell, it may have keys.
        return (try? self.running.call(API.listKeys, query: query))?.value.keys.isEmpty != true
    }

    /// As events name a user.
    private static func name(of user: uid_t) -> String {
        getpwuid(user).map { String(cString: $0.pointee.pw_name) } ?? "uid \(user)"
    }

    // MARK: Filters

    private var filterFaults: [SettingsFault] {
        let faults = self.settings.filters.filter(\.getsMailOfKeys).compactMap(self.fault(of:))
        guard !faults.isEmpty else { return [] }
        var hasMailOfKeys = false
        self.readHTTPMail(from: nil) { event in
            hasMailOfKeys = event.client.user?.contains(" (key ") == true
            return !hasMailOfKeys
        }
        return hasMailOfKeys ? faults : []
    }

    private func fault(of filter: Settings.Filter) -> SettingsFault? {
        let change = "this release also gives the filter \(filter.name) the HTTP mail of API keys"
        let keeping = "add ways_in = [\"smtp\"] to its table"
        if Self.isImported(filter) {
            return SettingsFault(
                what: "\(change), although Postfix asked it only about SMTP mail",
                remedy: "\(keeping), or ways_in = [\"smtp\", \"http\"] to filter HTTP mail too")
        }
        guard filter.onFailure != .accept else { return nil }
        let connects = { Self.connects(to: filter.address) }
        // Root could open a socket that the relay's user cannot.
        if RelayUser(self.settings)?.acting(connects) ?? connects() { return nil }
        return SettingsFault(
            what: "\(change), and would refuse that mail, because the relay's user cannot connect "
                + "to \(filter.address)",
            remedy: "start the filter and let that user reach it, or \(keeping)")
    }

    /// The name is the only trace that an earlier `import postfix` has left in the table.
    private static func isImported(_ filter: Settings.Filter) -> Bool {
        let prefix = "\(filter.wireProtocol.rawValue)-"
        return filter.name.hasPrefix(prefix) && UInt(filter.name.dropFirst(prefix.count)) != nil
    }

    private static func connects(to address: ServiceAddress) -> Bool {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let attempt =
            switch address {
            case .unix(let path): Dialer.connect(toPath: path, timeout: Limit.connecting, on: loop)
            case .inet(let endpoint):
                Dialer.connect(
                    toHost: endpoint.host, port: endpoint.port, timeout: Limit.connecting, on: loop
                ) { _ in }
            }
        // The fault names the address, which is enough to find the cause.
        return (try? attempt.map { $0.close(promise: nil) }.wait()) != nil
    }

    // MARK: The history

    /// Visits the recipients that this node has accepted over HTTP, until `visit` returns false.
    private func readHTTPMail(from network: String?, visit: (EventDocument) -> Bool) {
        let deadline = SystemClock.bootTime() + Limit.reading
        // The time of the oldest event that has been read. Such texts sort like their times.
        var oldest: String?
        for hours in Limit.periodHours {
            let end = oldest
            var query = EventsQuery()
            query.kinds = ["accepted"]
            query.limit = Limit.pageEvents
            query.sinceMilliseconds = hours * 3_600_000
            query.filter[.client] = network
            query.filter[.incoming] = "false"
            while SystemClock.bootTime() < deadline {
                // A node without a readable history shows no clients.
                guard let page = try? self.running.call(API.events, query: query).value else {
                    return
                }
                for event in page.events where self.isOwnHTTPMail(event) {
                    guard visit(event) else { return }
                }
                if let first = page.events.first?.time { oldest = min(oldest ?? first, first) }
                if let end, let last = page.events.last?.time, last >= end { break }
                guard page.hasMore else { break }
                query.after = page.next
            }
        }
    }

    /// A resend may be recorded under the client of its original.
    private func isOwnHTTPMail(_ event: EventDocument) -> Bool {
        event.client.wayIn == SubmissionMethod.http.rawValue && event.resendOf == nil
            && event.node == self.settings.node.name
    }
}
