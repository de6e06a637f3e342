// SetupPlan+Machine.swift - the host name and the public address that `posthouse setup` stores.
//
// Never     proposes a name that another machine has, such as the domain's mail server.

import CLI
import CommandIO
import DKIM
import DNSPlanning
import Networking
import NodeAPI
import Primitives
import Settings

extension SetupPlan {
    /// The first labels of the names that are proposed, in this order.
    private static let usualLabels = ["mail", "relay", "outbound", "posthouse"]

    static var ownAddresses: [IPAddress] { (Interfaces.addresses ?? []).filter { !$0.isLoopback } }

    /// The public addresses that this run replaces.
    var formerAddresses: [String] {
        guard !self.publicAddresses.isEmpty else { return [] }
        return self.settings.delivery.publicAddresses.filter { !self.publicAddresses.contains($0) }
    }

    /// What the DNS has against the domain, or against a host name that the operator has chosen.
    func warningsOfDNS() throws(CommandFailure) -> [String] {
        let dns = try DNSClient(self.settings)
        // A new subdomain has no records yet, so only the registered domain must exist.
        let registered = PublicSuffixes.organization(of: self.domain) ?? self.domain
        switch dns.wait({ dns.resolver.mx(registered, on: dns.loop, $0) }) {
        case .noDomain: return ["\(registered) does not exist in the DNS; check its spelling"]
        case .failed: return []
        case .records, .null, .noRecords: break
        }
        guard self.route == nil, self.hostname != self.settings.node.hostname else { return [] }
        let name = self.hostname
        let own = self.knownAddresses
        let use = dns.compute { zone -> String? in
            // The plan reports a failed lookup.
            guard (try? zone.exchangers(self.domain))?.contains(name) == true else { return nil }
            // Without an answer, there is nothing to warn about.
            return try? zone.use(of: name, in: self.domain, besides: own)
        }
        guard let use else { return [] }
        return [
            "\(Human.safe(use)). If that is another machine, this relay cannot deliver mail to "
                + "\(self.domain); choose another name with --hostname"
        ]
    }

    /// The addresses of the interfaces, and those that NAT is said to give this machine.
    private var knownAddresses: Set<IPAddress> {
        let stated = self.publicAddresses + self.settings.delivery.publicAddresses
        return Set(Self.ownAddresses + stated.compactMap { IPAddress($0) })
    }

    mutating func chooseMachine() throws(CommandFailure) {
        let isByVariable =
            try SetupFiles.read(self.machine.file)?.hasPrefix(RelayOptions.heading) == true
        try self.choosePublicAddress()
        let present = self.hostname
        let isChosen = self.machine.hasFile && Settings.isPublic(hostname: present)
        var wanted = self.options.hostname
        if wanted == nil, self.isNew, !isChosen, !isByVariable {
            let usual = try self.freeName()
            wanted = self.ask("This machine's name in the DNS [\(usual)]") ?? usual
        }
        self.hostname = try wanted.map(KeyName.checkedDomain) ?? present
        if self.hostname != present, isByVariable {
            throw CommandFailure(.usage, "name this relay with POSTHOUSE_HOSTNAME")
        }
    }

    private mutating func choosePublicAddress() throws(CommandFailure) {
        let given = self.options.publicAddress
        let isSeen =
            self.route.map { self.provider?.checksRelayAddress(hasUser: !$0.user.isEmpty) == true }
        if self.isNew, isSeen ?? true {
            let name = try self.options.hostname.map(KeyName.checkedDomain) ?? self.hostname
            self.publicAddresses = try self.machine.publicAddresses(
                given: given, hostname: name, domain: self.domain, ask: self.ask)
        } else {
            self.publicAddresses = try Installation.checkedPublicAddresses(given)
        }
        guard !self.publicAddresses.isEmpty else { return }
        self.notes.append("sends from \(self.publicAddresses.joined(separator: ", ")), through NAT")
    }

    /// The machine's own name or a usual one, whichever first is not another machine's.
    private func freeName() throws(CommandFailure) -> String {
        let isPublic = Settings.isPublic(hostname: self.hostname)
        let names =
            (isPublic ? [self.hostname] : []) + Self.usualLabels.map { "\($0).\(self.domain)" }
        let own = self.knownAddresses
        let isKnown = own.contains { $0.isV4 && !$0.isPrivate }
        let uses = try DNSClient(self.settings).compute { zone in
            names.map { name -> String? in
                // Behind NAT, the system's name or a certificate shows that the name is ours.
                let hasCertificate =
                    SetupFiles.exists("/etc/letsencrypt/live/\(name)")
                    || Self.names(inCertificate: self.options.certificate, key: self.options.key)
                        .contains(name)
                if !isKnown, name == self.hostname || hasCertificate { return nil }
                do throws(Zone.Failure) {
                    return try self.use(of: name, besides: own, zone)
                } catch {
                    // The machine has the first name already, and no mail server has the last one.
                    if name == self.hostname || name == names.last { return nil }
                    return "\(name) may be another machine's name, since its lookup has failed: "
                        + error.reason
                }
            }
        }
        guard let free = uses.firstIndex(of: nil) else {
            throw CommandFailure(
                .usage, "\(uses[0] ?? ""); give this machine a name of its own with --hostname")
        }
        if free > 0, let use = uses[0] { self.terminal.tell("note: \(Human.safe(use))") }
        return names[free]
    }

    private func use(of name: String, besides own: Set<IPAddress>, _ zone: Zone)
        throws(Zone.Failure) -> String?
    {
        if let use = try zone.use(of: name, in: self.domain, besides: own) { return use }
        // Mail clients may reach the domain's server by this name, through a wildcard.
        let isCovered = try zone.isWildcard(name, Zone.Question.addresses)
        return isCovered && name.hasPrefix("mail.") ? "a wildcard gives \(name) an address" : nil
    }

    func writeFiles() throws(CommandFailure) {
        let isNewAddress =
            !self.publicAddresses.isEmpty
            && self.publicAddresses != self.settings.delivery.publicAddresses
        let isNewName = self.hostname != self.settings.node.hostname
        guard !self.machine.hasFile || isNewName || isNewAddress else { return }
        try self.machine.write(
            hostname: self.hostname, publicAddresses: self.publicAddresses, self.terminal)
    }
}
