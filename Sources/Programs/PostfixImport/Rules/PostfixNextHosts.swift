// PostfixNextHosts.swift - the keys of a route for a next hop of smtp(8) or lmtp(8).
//
// Standard  smtp(8): "SMTP destination syntax", "LMTP destination syntax".

import Primitives
import Settings

struct PostfixNextHosts {
    private let postfix: PostfixImporter
    var security: PostfixSecurity
    var providers: PostfixProviders

    init(_ postfix: PostfixImporter) {
        (self.postfix, self.security) = (postfix, PostfixSecurity(postfix))
        self.providers = PostfixProviders(postfix)
    }

    /// With the tables of its fallbacks. Nil if the first hop cannot be read.
    ///
    /// - Parameters:
    ///   - hops: none stands for the recipient's MX hosts.
    ///   - login: the sender's own.
    mutating func keys(_ hops: PostfixLine, _ service: PostfixService, login: PostfixLine?)
        -> [String]?
    {
        let isSMTP = service.command == "smtp"
        let first = hops.items.first
        guard var keys = first.map({ self.host($0, service, login) }) ?? self.direct(service) else {
            return nil
        }
        var seen: Set = [keys[0]]
        let spare = isSMTP ? service.parameters["smtp_fallback_relay"].items : []
        for hop in hops.items.dropFirst() + spare {
            guard seen.count <= Settings.Route.fallbacksMax,
                let own = self.host(hop, service, login)
            else {
                self.postfix.notes.add(.otherRoute, hop, "the next hop \(hop.text) is left out")
                continue
            }
            guard seen.insert(own[0]).inserted else { continue }
            self.postfix.notes.add(
                .changed, hop,
                "a fallback is used if the hosts before it are down or defer all mail")
            keys += ["\n[[route.fallback]]"] + own
        }
        return keys
    }

    private mutating func direct(_ service: PostfixService) -> [String]? {
        guard service.command == "smtp" else { return nil }
        let level = service.parameters.tlsLevel(of: "smtp")
        if level.text != self.postfix.main.tlsLevel(of: "smtp").text {
            self.postfix.notes.add(.weakerTLS, level, "write a [[tls_override]] for its domains")
        }
        if let line = Self.lineAgainstDNS(service.parameters) {
            self.postfix.notes.add(.otherRoute, line, "mail without a route goes to its MX hosts")
        }
        if service.parameters["smtp_sasl_auth_enable"].isYes { self.security.signsInByMX = true }
        self.security.noteVersionsForMX(service.parameters)
        return ["via = \"mx\""]
    }

    private static func lineAgainstDNS(_ parameters: PostfixParameters) -> PostfixLine? {
        let (level, old) = (parameters["smtp_dns_support_level"], parameters["disable_dns_lookups"])
        if level.text.isEmpty { return old.isYes ? old : nil }
        return level.text.lowercased() == "disabled" ? level : nil
    }

    private mutating func host(_ hop: PostfixLine, _ service: PostfixService, _ login: PostfixLine?)
        -> [String]?
    {
        var table = PrintedTable("")
        let isLMTP = service.command == "lmtp"
        if hop.text.hasPrefix("unix:") {
            guard isLMTP, case .unix(let path)? = self.postfix.socket(hop, of: service) else {
                return nil
            }
            table.set("via", "lmtp:unix:\(path)")
            return table.lines
        }
        let text = String(hop.text.trimmingPrefix("inet:"))
        guard let (host, port) = PostfixService.endpoint(text, port: isLMTP ? 24 : 25),
            let endpoint = Syntax.endpoint("\(Endpoint(host: host, port: port))")
        else { return nil }
        let isImplicit = !isLMTP && service.parameters["smtp_tls_wrappermode"].isYes
        // A name without a dot has no MX records: it comes from /etc/hosts or a search list.
        let isByMX =
            Self.lineAgainstDNS(service.parameters) == nil && !isLMTP && !text.hasPrefix("[")
            && IPAddress(host) == nil && host.contains(".")
        if isByMX && isImplicit {
            self.postfix.notes.add(.otherRoute, hop, "smtps goes to \(host), not to its MX hosts")
        }
        table.set("via", "\(isImplicit ? "smtps" : isByMX ? "mx" : service.command)://\(endpoint)")
        self.providers.add(host: host, service)
        self.security.secure(
            &table, hop: text.lowercased(), host: host, service, isImplicit: isImplicit,
            isByMX: isByMX && !isImplicit, login: login)
        return table.lines
    }
}
