// SetupPlan+Listeners.swift - the ports that `posthouse setup` opens, and who may send there.
//
// Never     lets a large part of the Internet relay.

import CLI
import CommandIO
import Glibc
import OpenSSL
import Primitives
import Settings
import SettingsFiles

extension SetupPlan {
    private var hasOwnListeners: Bool {
        let values = self.own("listener").map(\.value)
        return values.count > 1 || !values.allSatisfy(Settings.firstListeners.contains)
    }

    /// The host names of a certificate file.
    static func names(inCertificate file: String?, key: String?) -> [String] {
        guard let file else { return [] }
        let files = CertificateFiles(certificate: file, key: key ?? file)
        // The node reports a file that cannot be read.
        return (try? TLSServerContext([files], clients: .anyone))?.certificates.first?.names ?? []
    }

    mutating func chooseListeners() throws(CommandFailure) {
        let networks = try self.chooseNetworks()
        let plain = self.settings.listeners.filter { $0.mode == .relay && $0.tls != .implicit }
        let isOpen = plain.contains { !$0.isOnLoopback }
        let opens = !isOpen && networks.contains { !$0.base.isLoopback }
        guard !self.hasOwnListeners else {
            if self.options.certificate != nil || opens { try self.refuseIfInFile("listener") }
            return
        }
        let isFirst = self.settings.listeners.isEmpty || !self.own("listener").isEmpty
        let first = plain.first?.address.description ?? self.machine.firstListener
        let port = first.split(separator: ":").last ?? "25"
        let address = opens ? "0.0.0.0:\(port)" : first
        if !isFirst, opens, let index = plain.first.flatMap(self.settings.listeners.firstIndex) {
            self.edits.append(.set("listener[\(index + 1)].address", to: address))
        } else if isFirst || opens {
            let logins = Settings.line("plain_auth_clients", RelayOptions.loopback)
            self.addListener(address, [logins])
        }
        if opens { self.notes.append("opens      \(address), for the allowed networks") }
        if opens, networks.contains(where: { !$0.base.isV4 && !$0.base.isLoopback }) {
            self.addListener("[::]:\(port)", [])
        }
        try self.chooseSubmission()
    }

    private mutating func addListener(_ address: String, _ lines: [String]) {
        let table = ["[[listener]]", Settings.line("address", address)] + lines
        self.edits.append(.add(table.joined(separator: "\n") + "\n"))
    }

    /// The networks of `--allow`, which replace those of an earlier run.
    private mutating func chooseNetworks() throws(CommandFailure) -> [AddressRange] {
        guard !self.options.allow.isEmpty else { return [] }
        let all = RelayOptions.allowed(self.options.allow.joined(separator: ","))
        var draft = SettingsDraft()
        draft.add("[node]", "name = \"a\"", "hostname = \"localhost\"")
        draft.add("[[listener]]", "address = \"0.0.0.0:25\"", "[relay]")
        draft.add(Settings.line("allow", all), from: "--allow")
        let parsed: Settings
        do {
            parsed = try SettingsParser.parse(draft.text, path: "setup")
        } catch {
            throw CommandFailure(.configuration, draft.located(error.faults[0]).text(in: "setup"))
        }
        if let fault = parsed.warnings.first(where: \.isOfOpenRelay) {
            throw CommandFailure(.configuration, draft.located(fault).text(in: "setup"))
        }
        if parsed.relay.allowed != self.settings.relay.allowed {
            try self.change("relay.allow", to: all.joined(separator: ", "))
        }
        return parsed.relay.allow
    }

    private mutating func chooseSubmission() throws(CommandFailure) {
        let certbot = "/etc/letsencrypt/live/\(self.hostname)"
        let certificate = try SetupFiles.absolute(
            self.options.certificate ?? "\(certbot)/fullchain.pem")
        let secure = self.settings.listeners.firstIndex { $0.tls != .off }
        if let secure {
            let present = self.settings.withPaths(self.settings.listeners[secure].certificate)
            if self.options.certificate == nil || present == certificate { return }
        }
        guard
            (self.options.certificate ?? self.options.key) != nil || SetupFiles.exists(certificate)
        else { return }
        let key = try SetupFiles.absolute(
            self.options.key ?? self.options.certificate ?? "\(certbot)/privkey.pem")
        for file in [certificate, key] { _ = try AdminOptions.bytes(of: file) }
        if let secure {
            self.edits.append(.set("listener[\(secure + 1)].certificate", to: certificate))
            self.edits.append(.set("listener[\(secure + 1)].key", to: key))
            let address = self.settings.listeners[secure].address
            self.notes.append("replaces   the certificate of \(address) with \(certificate)")
            return
        }
        let address = geteuid() == 0 ? "0.0.0.0:587" : "0.0.0.0:2587"
        self.notes.append("opens      \(address), with STARTTLS")
        self.addListener(
            address,
            [
                "mode = \"submission\"", "tls = \"starttls\"",
                Settings.line("certificate", certificate), Settings.line("key", key),
            ])
    }
}

extension Settings.Listener {
    var isOnLoopback: Bool { IPAddress(self.address.host)?.isLoopback == true }
}
