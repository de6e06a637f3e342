// SenderCheck.swift - judges a domain's mail as the large providers will.
//
// Takes     the DNS plan, the state of the DKIM keys, and the way of an imaginary message.
// Gives     the findings of `check sender` and of `doctor`.
// Rule      Gmail, Yahoo and Outlook.com demand a confirmed reverse name, SPF for the envelope
//           sender, a DKIM signature, and a DMARC record with which the signature aligns.

import API
import CLI
import DKIM
import DNSPlanning
import Settings

struct SenderCheck {
    let domain: String
    let nodes: SendingNodes
    let known: KnownDomains
    let dns: DNSClient
    /// A node runs this for the whole cluster.
    var isNode = false

    func findings(_ settings: Settings) -> [Finding] {
        var planner = DomainPlanner(
            self.domain, settings, nodes: self.nodes, known: self.known.all,
            files: KeyFiles(settings.dkim.keys))
        if !self.nodes.given.isEmpty { planner.assumeDirect() }
        let keys = KeyCheck(
            settings, for: self.domain, known: self.known.all, self.dns, isNode: self.isNode)
        let signer = keys.signingDomains.max { $0.count < $1.count }
        let (records, alignment) = self.dns.compute { zone in
            (planner.records(zone), self.alignment(of: planner.message, signer, zone))
        }
        // `KeyCheck` knows more about the keys, and the return path is optional.
        let judged = records.filter { !["dkim", "return_path"].contains($0.purpose) }
        let none = Finding(
            self.isNode ? .warning : .error, "dkim", "this node has no key; \(self.known.remedy)",
            remedy: "run posthouse domain add \(self.domain)")
        return [Finding(.ok, "message", planner.message.summary)] + judged.map(Finding.init)
            + (keys.findings.isEmpty ? [none] : keys.findings.map { Self.guarded($0, records) })
            + alignment
    }

    /// Takes the record out of a key's finding if the plan does not propose it.
    private static func guarded(_ finding: Finding, _ plan: [DNSPlanDocument.Record]) -> Finding {
        let taken = plan.first {
            $0.purpose == "dkim" && $0.action == "ask"
                && finding.publish?.hasPrefix("\($0.name). ") == true
        }
        guard let taken else { return finding }
        return Finding(finding.level, finding.check, finding.text, remedy: taken.advice)
    }

    /// - Parameter signer: the domain whose DKIM key would sign the mail.
    private func alignment(of message: ImaginaryMessage, _ signer: String?, _ zone: Zone)
        -> [Finding]
    {
        if message.authorDomain != self.domain {
            let author = message.authorDomain
            guard !self.known.all.contains(where: { $0.domain == author }) else { return [] }
            return [
                Finding(
                    .warning, "alignment", "receivers judge \(author), as in From",
                    remedy: "run posthouse check sender \(author)")
            ]
        }
        guard let signer else { return [] }
        guard message.isSigned else {
            let isDirect = message.route?.isDirect == true
            let place = message.route?.place ?? ""
            return [
                Finding(
                    isDirect ? .error : .warning, "alignment",
                    "the route in \(place) does not sign mail from \(self.domain)",
                    remedy: (isDirect ? "" : "unless the smart host signs, ")
                        + "remove sign = false with posthouse config edit")
            ]
        }
        let (lookup, failure) = zone.dmarc(of: self.domain, signers: [signer])
        let text = "mail from \(self.domain) is signed as \(signer)"
        let failing = DMARCLookup.Method.allCases.first {
            lookup.mayApply(by: $0) && !lookup.passes(.dkim, as: signer, by: $0)
        }
        guard let failing else { return [Finding(.ok, "alignment", text)] }
        if let failure { return [Finding(.unknown, "alignment", "\(text); \(failure.reason)")] }
        let method = failing == .treeWalk ? "RFC 9989's tree walk" : "the public suffix list"
        let cause =
            lookup.isStrict(.dkim, by: failing)
            ? "which adkim=s forbids" : "which is another organization by \(method)"
        return [
            Finding(
                .error, "alignment", "\(text), \(cause)",
                remedy: "run posthouse domain add \(self.domain)")
        ]
    }
}

extension Finding {
    init(_ record: DNSPlanDocument.Record) {
        self.init(
            Level(rawValue: record.level) ?? .unknown, record.purpose, record.finding,
            publish: record.zoneLine)
        let place = record.type == "PTR" ? " at your hosting company" : ""
        let old = record.current.map { "\"\($0)\"" }.joined(separator: " and ")
        let step = old.isEmpty ? "add this record\(place):" : "change \(old)\(place) to:"
        let advice = record.advice.map { " (\($0))" } ?? ""
        self.remedy = self.publish == nil ? record.advice : step.dropLast() + advice + ":"
    }
}
