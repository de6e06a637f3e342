// SetupReport.swift - what `posthouse setup` prints: the DNS plan, logins and the next steps.

import API
import CLI
import Primitives
import Settings
import SettingsFiles

struct SetupReport {
    static let user = "app"

    let plan: SetupPlan
    let machine: Installation
    let dns: DNSPlanDocument
    let startStep: String?
    /// These two are nil unless this run has made them.
    var password: String?
    var consoleKey: String?

    private var settings: Settings { self.machine.settings }

    /// The best one for an application.
    private var listener: Settings.Listener? {
        let usable = self.settings.listeners.filter(\.offersSignIn)
        return usable.last { $0.tls != .off } ?? usable.first { !$0.plainAuthClients.isEmpty }
            ?? self.settings.listeners.first
    }

    var acceptsLogins: Bool {
        guard let listener, listener.offersSignIn, self.settings.relay.dovecot == nil else {
            return false
        }
        return listener.tls != .off || !listener.plainAuthClients.isEmpty
    }

    private func reachable(_ endpoint: Endpoint) -> Endpoint {
        guard IPAddress(endpoint.host)?.isUnspecified == true else { return endpoint }
        return Endpoint(host: self.settings.node.hostname, port: endpoint.port)
    }

    /// The name that clients should use. On a further node, the certificate may lack its own name.
    private func place(of listener: Settings.Listener) -> Endpoint {
        let clients = listener.plainAuthClients
        // Without TLS, such a port accepts a login only from this machine.
        if listener.tls == .off, listener.address.host == "0.0.0.0", !clients.isEmpty,
            clients.allSatisfy({ $0.base.isLoopback })
        {
            return Endpoint(host: "127.0.0.1", port: listener.address.port)
        }
        let own = self.reachable(listener.address)
        guard !listener.certificate.isEmpty, own.host == self.settings.node.hostname else {
            return own
        }
        let names = SetupPlan.names(inCertificate: listener.certificate, key: listener.key)
        let isCovered = names.contains { $0 == own.host || $0 == "*" + own.host.drop { $0 != "." } }
        let other = isCovered ? nil : names.first { !$0.hasPrefix("*") }
        return Endpoint(host: other ?? own.host, port: own.port)
    }

    /// Where the devices of the allowed networks send; empty unless this run names networks.
    private var deviceLines: [String] {
        let open = self.settings.listeners.first {
            $0.mode == .relay && $0.tls != .implicit
                && !$0.isOnLoopback
        }
        guard let open, !self.plan.options.allow.isEmpty else { return [] }
        let own = SetupPlan.ownAddresses.filter(\.isV4)
        let near = own.first { address in
            self.settings.relay.allow.contains { $0.contains(address) }
        }
        let isAny = IPAddress(open.address.host)?.isUnspecified == true
        let host =
            (isAny ? near ?? own.first : nil)?.description ?? self.reachable(open.address).host
        return [
            "", "SMTP settings for devices in the allowed networks:", "  host      \(host)",
            "  port      \(open.address.port)", "  login     none",
        ]
    }

    private var console: String {
        let admin = self.settings.admin
        let isPlain = admin.certificate.isEmpty && IPAddress(admin.listen.host)?.isLoopback == true
        return "\(isPlain ? "http" : "https")://\(self.reachable(admin.listen))/"
    }

    private var providerStep: String? {
        self.plan.provider?.step(hasUser: self.plan.route?.user.isEmpty == false)
    }

    /// The plan removes no SPF term, since other senders may share an address behind NAT.
    private var formerAddressStep: String? {
        let former = self.plan.formerAddresses.joined(separator: ", ")
        guard !former.isEmpty else { return nil }
        return "This machine no longer sends from \(former). Remove \(former) from your SPF "
            + "records, unless another of your senders uses it."
    }

    private var steps: [String] {
        let isFound = self.machine.file == SetupFiles.defaultSettings
        let prefix = isFound ? "" : "POSTHOUSE_CONFIG=\(self.machine.file) "
        let first = [
            self.startStep, self.formerAddressStep, self.providerStep, self.renewalStep(prefix),
        ]
        return first.compactMap(\.self) + [
            "Save the seal key elsewhere, or no backup restores the DKIM key: "
                + "\(prefix)posthouse seal export FILE",
            "When the records are published, check everything: \(prefix)posthouse doctor",
        ]
    }

    /// The cluster keeps a copy of a listener's certificate, which no renewal of the file reaches.
    private func renewalStep(_ prefix: String) -> String? {
        guard let stored = self.listener?.certificate else { return nil }
        let file = self.settings.withPaths(stored)
        guard file != stored else { return nil }
        return "The relay uses a copy of \(file). Pass on each renewal, for example with certbot's "
            + "--deploy-hook '\(prefix)posthouse config refresh'. Or let the relay renew the "
            + "certificate by itself: Docs/Guides/Certificates.md"
    }

    var text: String {
        let key =
            self.consoleKey ?? "as before; for another: posthouse key create NAME --role admin"
        var lines = self.deviceLines + self.smtpLines
        lines += ["", "The console:", "  address   \(self.console)", "  API key   \(key)"]
        if (self.password ?? self.consoleKey) != nil {
            lines += ["", "Note these secrets now: they are not shown again."]
        }
        lines += ["", "Next:"] + self.steps.enumerated().map { "  \($0 + 1). \($1)" }
        return "\nThe DNS plan. Publish the lines without a semicolon:\n\n" + self.dns.text
            + lines.map { $0 + "\n" }.joined()
    }

    private var smtpLines: [String] {
        guard let listener else { return [] }
        let place = self.place(of: listener)
        var lines = [
            "", "An application's SMTP settings:", "  host      \(place.host)",
            "  port      \(place.port)", "  TLS       \(listener.tls.rawValue)",
        ]
        if let password {
            lines += ["  user      \(Self.user)", "  password  \(password)"]
        } else if self.acceptsLogins {
            let command = "posthouse user add \(Self.user) --cluster"
            lines.append("  login     as before; for a new password: \(command)")
        } else {
            lines.append("  login     none; the allowed networks need no password")
        }
        guard listener.tls == .off, self.acceptsLogins else { return lines }
        return lines + [
            "  Logins from other machines need TLS: Docs/Guides/Certificates.md"
        ]
    }

    /// A script that publishes `records` learns from these lines what the list lacks.
    private var omissions: [String] {
        self.dns.records.filter { $0.value == nil && $0.action != "keep" }.map {
            let advice = $0.advice ?? "run posthouse dns again"
            return "No \($0.purpose) record is proposed: \($0.finding); \(advice)"
        }
    }

    var json: JSON {
        let records = self.dns.records.compactMap { record -> JSON? in
            // A wildcard's MX record must be repeated together with its address records.
            let isListed =
                ["TXT", "A", "AAAA", "PTR"].contains(record.type)
                || record.type == "MX" && record.action == "add"
            guard let value = record.value, isListed else { return nil }
            let needsDot = ["PTR", "MX"].contains(record.type) && !value.hasSuffix(".")
            return [
                "name": .text(record.name), "type": .text(record.type),
                "value": .text(needsDot ? "\(value)." : value),
                "action": .text(record.action),
            ]
        }
        let smtp = self.listener.map { listener -> JSON in
            let place = self.place(of: listener)
            return [
                "host": .text(place.host), "port": JSON(place.port),
                "tls": .text(listener.tls.rawValue), "password": JSON(self.password),
                "user": self.password == nil ? .null : .text(Self.user),
            ]
        }
        let console: JSON = ["url": .text(self.console), "key": JSON(self.consoleKey)]
        return [
            "schema": "posthouse.setup/1", "domain": .text(self.plan.domain),
            "records": .list(records), "smtp": smtp ?? .null, "console": console,
            "plan": self.dns.json, "next": (self.steps + self.omissions).json,
        ]
    }
}
