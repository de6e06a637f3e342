// DemoSetup.swift - gives the cluster its settings, accounts, domains and keys.
//
// Takes     a new cluster, or the one that an earlier demo has left in the directory.
// Threads   the commands block, so call them on a thread that may.

import API
import CommandIO
import Primitives

struct DemoSetup {
    /// What the demo prints, and sends with.
    struct Keys: Sendable {
        var admin = ""
        var customers: [Customer: String] = [:]
    }

    let url: String
    let terminal: Terminal

    func fill(_ folder: DemoFolder, dns: DemoDNS, webhookPort: Int) throws(CommandFailure) -> Keys {
        let today = self.terminal.wallTime.rfc3339.prefix(10)
        let file = folder.path + "/cluster.toml"
        try DemoFolder.write(Cast.settings(today: today), to: file)
        try self.run("config", "apply", file, "--yes")

        var keys = Keys()
        keys.admin = try self.replaceKey("demo", ["--role", "admin"])
        let known = AccountsDocument(reading: try self.run("account", "list")).accounts.map(\.name)
        for customer in Customer.allCases {
            let name = customer.rawValue
            if known.contains(name) {
                try self.run("account", "resume", name)
            } else {
                try self.run(["account", "create", name] + customer.options)
            }
            try self.addDomain(of: customer, dns)
            keys.customers[customer] = try self.replaceKey(
                "\(name)-app", ["--role", "manage", "--account", name])
        }
        try self.run("domain", "add", "outlet.example", "--account", "shop")
        try self.addWebhook("http://127.0.0.1:\(webhookPort)/hooks/mail")
        return keys
    }

    /// Lets the load's last mail go, and drops the customers' mail, which may wait for hours.
    func clear() {
        let commands =
            Customer.allCases.map { ["queue", "drop", "--account", $0.rawValue, "--yes"] }
            + Provider.allCases.map { ["provider", "resume", $0.rawValue] }
            + [["queue", "retry", "--all", "--yes"]]
        for words in commands {
            _ = try? self.run(words)  // the demo then waits longer for the queue, and says so
        }
    }

    /// The club publishes only its DKIM record, so that the console has something to ask for.
    private func addDomain(of customer: Customer, _ dns: DemoDNS) throws(CommandFailure) {
        if customer != .club { dns.publish(.txt, "_dmarc.\(customer.domain)", "v=DMARC1; p=none") }
        let added = try self.run(
            "domain", "add", customer.domain, "--account", customer.rawValue, "--verified")
        for record in DomainDocument(reading: added).records
        where customer != .club || record.purpose == "dkim" {
            dns.publish(record.type == "CNAME" ? .cname : .txt, record.name, record.value)
        }
    }

    private func addWebhook(_ url: String) throws(CommandFailure) {
        let known = WebhooksDocument(reading: try self.run("webhook", "list", "--account", "shop"))
        if let id = known.webhooks.first?.id {
            try self.run("webhook", "update", id, "--url", url)
        } else {
            try self.run("webhook", "create", url, "--account", "shop")
        }
    }

    /// A token is shown only once, so that of an earlier demo is of no use.
    private func replaceKey(_ name: String, _ options: [String]) throws(CommandFailure) -> String {
        for key in KeysDocument(reading: try self.run("key", "list")).keys
        where key.name == name && key.revoked == nil {
            try self.run("key", "revoke", key.id, "--yes")
        }
        return NewKeyDocument(reading: try self.run(["key", "create", name] + options)).token
    }

    @discardableResult
    private func run(_ words: String...) throws(CommandFailure) -> JSON { try self.run(words) }

    @discardableResult
    private func run(_ words: [String]) throws(CommandFailure) -> JSON {
        let output = try self.terminal.runQuietly(words + ["--server", self.url, "-o", "json"])
        do {
            return try JSON.parse(Array(output.utf8))
        } catch {
            throw CommandFailure(
                .internalFault, "posthouse \(words.joined(separator: " ")) printed no JSON")
        }
    }
}
