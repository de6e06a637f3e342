// CheckSenderCommand.swift - posthouse check sender: what large providers ask of a sender.
//
// Standard  RFC 8601 §3 (PTR and back), RFC 7208 (SPF), RFC 7489 §3.1, §6.3, §6.6.3 (DMARC).

import ArgumentParser
import DKIM
import Networking
import Primitives
import Settings

struct CheckSenderCommand: ConsoleCommand {
    static let configuration = CommandConfiguration(
        commandName: "sender", abstract: "Check the DNS records that providers ask of a sender.",
        discussion: "Exits with 65 if there is an error, and 75 if the DNS does not answer.")
    @Argument(help: "The domain of the From field and of the envelope's sender.") var domain: String
    @Option(
        help: ArgumentHelp(
            "A public IP address that mail leaves from; may be given several times. Else "
                + "delivery.source, else the addresses of the EHLO name.", valueName: "address"))
    var from: [String] = []
    @OptionGroup var options: KeyOptions
    @Option(name: [.short, .customLong("output")], help: "table or json.")
    var output = OutputForm.table

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let settings = try self.options.settings(terminal)
        if let wrong = self.from.first(where: { IPAddress($0) == nil }) {
            throw CommandFailure(.usage, "--from \(Human.safe(wrong)) is not an IP address")
        }
        let helo = settings.delivery.helo.isEmpty ? settings.node.hostname : settings.delivery.helo
        guard !helo.isEmpty else {
            throw CommandFailure(.configuration, "name the relay's settings file with --config")
        }
        let check = SenderCheck(
            domain: try KeyOptions.domain(self.domain), helo: helo, dns: try DNSClient(settings))
        try Finding.report(
            check.findings(self.from.compactMap { IPAddress($0) }, settings), as: self.output,
            terminal)
    }
}

private struct SenderCheck {
    let domain: String
    let helo: String
    let dns: DNSClient

    /// - Parameter given: the addresses of `--from`.
    func findings(_ given: [IPAddress], _ settings: Settings) -> [Finding] {
        var findings: [Finding]
        if given.isEmpty, let route = settings.routes.first(where: { $0.domains.contains("*") }),
            route.maildir == nil
        {
            let text = "not checked, nor PTR: recipients see the smart host \(route.via.host)"
            findings = [Finding(.warning, "spf", text)]
        } else {
            let sources = settings.delivery.source.compactMap { IPAddress($0) }
            findings = self.addresses(given.isEmpty ? sources : given, settings)
        }
        let keys = KeyCheck(settings, for: self.domain, self.dns)
        let none = "this node has no key; \(KeyCheck.remedy(for: self.domain, settings))"
        findings += keys.findings.isEmpty ? [Finding(.error, "dkim", none)] : keys.findings
        return findings + self.dmarc(signedAs: keys.signingDomains.max { $0.count < $1.count })
    }

    private func addresses(_ given: [IPAddress], _ settings: Settings) -> [Finding] {
        let named: [IPAddress]
        do {
            named = try self.dns.addresses(self.helo).filter { $0.isV4 || settings.delivery.ipv6 }
        } catch {
            return [Finding("ehlo", of: self.helo, error)]
        }
        let sources = given.isEmpty ? named : given
        var findings = sources.map { source in
            named.contains(source)
                ? Finding(.ok, "ehlo", "\(self.helo) has the address \(source)")
                : Finding(
                    .error, "ehlo", "\(self.helo) does not have the address \(source)",
                    publish: "\(self.helo). \(source.isV4 ? "A" : "AAAA") \(source)")
        }
        if sources.isEmpty {
            let text = "\(self.helo) has no address; give --from to check PTR and SPF"
            findings.append(Finding(.error, "ehlo", text))
        }
        return findings + sources.map(self.pointer) + sources.map { self.spf($0, of: sources) }
    }

    private func pointer(_ source: IPAddress) -> Finding {
        let record = "\(source.reverseName). PTR \(self.helo)."
        do {
            let names = try self.dns.names(of: source)
            guard let name = names.first(where: { $0 == self.helo }) ?? names.first else {
                return Finding(.error, "ptr", "\(source) has no reverse name", publish: record)
            }
            let text = "\(source) has the reverse name \(name)"
            guard name == self.helo else {
                return Finding(.error, "ptr", "\(text), not the EHLO name", publish: record)
            }
            return try self.dns.addresses(name).contains(source)
                ? Finding(.ok, "ptr", text)
                : Finding(.error, "ptr", "\(text), which does not lead back to it")
        } catch {
            return Finding("ptr", of: "\(source)", error)
        }
    }

    private func spf(_ source: IPAddress, of sources: [IPAddress]) -> Finding {
        var check = SPFCheck(source, self.dns)
        do {
            let outcome = try check.evaluate(self.domain)
            let terms = (check.terms ?? ["~all"]).map(String.init)
            guard outcome != .allowed else {
                return terms.contains("+all") || terms.contains("all")
                    ? Finding(.warning, "spf", "\(self.domain) allows every address (+all)")
                    : Finding(.ok, "spf", "\(self.domain) allows \(source)")
            }
            let ours = sources.map { "\($0.isV4 ? "ip4" : "ip6"):\($0)" }
            let value = ["v=spf1"] + ours + terms.filter { !ours.contains($0) }
            let lack = outcome == .noRecord ? "has no SPF record for" : "does not allow"
            return Finding(
                .error, "spf", "\(self.domain) \(lack) \(source)",
                publish: KeyRecord.zoneLine(self.domain, text: value.joined(separator: " ")))
        } catch {
            return switch error {
            case .broken(let why): Finding(.error, "spf", why)
            case .hasMacros: Finding(.warning, "spf", "\(source) is not checked: SPF uses macros")
            case .dns(let failure): Finding("spf", of: self.domain, failure)
            }
        }
    }

    /// The nearest record counts, of the domain or of a parent.
    private func dmarc(signedAs signer: String?) -> [Finding] {
        func proposal(_ name: String) -> String {
            KeyRecord.zoneLine(name, text: "v=DMARC1; p=none")
        }
        for name in KeyRing.lineage(of: self.domain).map({ "_dmarc.\($0)" }) {
            let records: [String]
            do {
                records = try self.dns.texts(name).filter { $0.lowercased().contains("dmarc1") }
            } catch {
                return [Finding("dmarc", of: name, error)]
            }
            guard let record = records.first else { continue }
            guard records.count == 1, record.contains("DMARC1"),
                let tags = TagList(record.lowercased().utf8), tags.firstName == "v",
                let policy = tags["p"], ["none", "quarantine", "reject"].contains(policy)
            else {
                let text = "\(name) needs exactly one record, with v=DMARC1 and p="
                return [Finding(.error, "dmarc", text, publish: proposal(name))]
            }
            return [Finding(.ok, "dmarc", "\(name) has p=\(policy)")]
                + self.alignment(signer, isStrict: tags["adkim"] == "s")
        }
        let text = "there is no record; providers demand one above 5,000 messages a day"
        return [Finding(.warning, "dmarc", text, publish: proposal("_dmarc.\(self.domain)"))]
            + self.alignment(signer, isStrict: false)
    }

    private func alignment(_ signer: String?, isStrict: Bool) -> [Finding] {
        guard let signer else { return [] }
        let text = "mail from \(self.domain) is signed as \(signer)"
        guard isStrict, signer != self.domain else { return [Finding(.ok, "alignment", text)] }
        let remedy = "run posthouse dkim new \(self.domain)"
        return [Finding(.error, "alignment", "\(text), which adkim=s forbids; \(remedy)")]
    }
}
