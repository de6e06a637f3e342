// Via.swift - the value of `route.via`: how mail leaves, and to where.

extension Settings {
    struct Via: Hashable, Sendable, CustomStringConvertible {
        var scheme: Route.Scheme
        var endpoint = Endpoint(host: "", port: 0)
        var maildir: MaildirPattern?
        var socket: String?
        var web: WebURL?
        /// The lookup table whose rows name the next hosts.
        var table: String?

        var description: String {
            if let web { return web.origin }
            if let table { return "table:\(table)" }
            if let maildir { return "maildir:\(maildir.text)" }
            if let socket { return "lmtp:unix:\(socket)" }
            let name = self.scheme.rawValue
            return self.endpoint.host.isEmpty ? name : "\(name)://\(self.endpoint.authority)"
        }
    }
}

extension Settings.Via {
    /// "smtp://host:port"; without a port that of the scheme.
    init?(_ text: String) {
        if let web = WebURL(text, allowsUser: true) {
            self.init(scheme: web.isSecure ? .https : .http, web: web)
            return
        }
        if text.hasPrefix("table:") {
            let table = String(text.dropFirst("table:".count))
            guard Syntax.isName(table) else { return nil }
            self.init(scheme: .smtp, table: table.lowercased())
            return
        }
        let name = text.prefix { $0 != ":" }
        guard let scheme = Settings.Route.Scheme(rawValue: String(name)) else { return nil }
        self.init(scheme: scheme)
        var rest = text[name.endIndex...]
        if rest.isEmpty, [.mx, .refuse, .discard].contains(scheme) { return }
        if scheme == .maildir {
            guard let pattern = MaildirPattern(rest.dropFirst()) else { return nil }
            self.maildir = pattern
        } else if scheme == .lmtp, rest.hasPrefix(":unix:/") {
            guard case .unix(let path) = ServiceAddress(String(rest.dropFirst())) else {
                return nil
            }
            self.socket = path
        } else {
            guard let port = scheme.port, rest.hasPrefix("://") else { return nil }
            rest = rest.dropFirst(3)
            if rest.hasSuffix("/") { rest = rest.dropLast() }
            guard let endpoint = Syntax.server(rest, defaultPort: port), endpoint.port > 0,
                scheme != .mx || Syntax.domain(endpoint.host) != nil
            else { return nil }
            self.endpoint = endpoint
        }
    }
}

extension Settings.Route.Scheme {
    /// The default port (RFC 8314 §7.3; RFC 2033 §5: LMTP has none of its own).
    fileprivate var port: Int? {
        switch self {
        case .smtp, .mx: 25
        case .smtps: 465
        case .lmtp: 24
        case .maildir, .refuse, .discard, .http, .https: nil
        }
    }
}

extension Kind where Value == Settings.Via {
    static var via: Kind {
        let form = { (example: String, rule: String) in
            Kind.text(
                "URL of the next host", like: example, rule: rule, { Settings.Via($0) },
                print: { $0.web?.textWithSecrets ?? $0.description })
        }
        let host = form(
            "\"smtp://10.1.1.1:25\", \"mx://example.net\", \"mx\", \"refuse\" or \"discard\"",
            "smtp://, smtps:// or lmtp:// with a host")
        let maildir = form(
            "\"maildir:/srv/mail/{domain}/{user}\"",
            "maildir: and an absolute path, with no placeholder but {domain} and {user}")
        let socket = form(
            "\"lmtp:unix:/run/dovecot/lmtp\"",
            "lmtp:unix: and an absolute path of at most 107 bytes")
        let web = form(
            "\"https://app.example.com/inbound\", with %XX for special characters",
            "an http or https URL in ASCII, without spaces or #")
        let exchangers = form("\"mx://example.net\"", "mx:// with a domain")
        return Kind(
            name: host.name,
            parse: { node throws(ValueFault) in
                guard case .text(let written) = node else { return try host.parse(node) }
                if WebURL.isMeant(by: written) { return try web.parse(node) }
                let text = written.lowercased()
                if text.hasPrefix("maildir:") || text.hasPrefix("/") {
                    return try maildir.parse(node)
                }
                if text.contains("unix:") || text.contains(":///") { return try socket.parse(node) }
                return try (text.hasPrefix("mx:") ? exchangers : host).parse(node)
            }, print: host.print)
    }
}

extension Settings.Route {
    /// Returns the host of a `via` in lower case, or nil if the text is not a valid `via`.
    package static func host(inVia text: String) -> String? {
        Settings.Via(text).map { ($0.web?.server ?? $0.endpoint).host.lowercased() }
    }
}
