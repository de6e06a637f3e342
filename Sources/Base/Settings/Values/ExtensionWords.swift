// ExtensionWords.swift - the words of `hide_extensions`, and the settings that they contradict.

extension Settings {
    /// All that `hide_extensions` takes: EHLO keywords, and "AUTH" with one mechanism.
    package static let hideableExtensions = Self.keywords + Self.mechanisms.map { "AUTH \($0)" }

    fileprivate static let keywords = [
        "PIPELINING", "CHUNKING", "SIZE", "8BITMIME", "SMTPUTF8", "DSN", "ENHANCEDSTATUSCODES",
        "STARTTLS", "AUTH",
    ]

    /// Ours, and those that Dovecot can add.
    private static let mechanisms = [
        "PLAIN", "LOGIN", "XOAUTH2", "OAUTHBEARER", "CRAM-MD5", "DIGEST-MD5", "SCRAM-SHA-1",
        "SCRAM-SHA-256", "GSSAPI", "GSS-SPNEGO", "NTLM", "OTP", "EXTERNAL",
    ]
}

extension Kind where Value == [String] {
    /// Words of `Settings.hideableExtensions`, in upper case.
    static var hiddenExtensions: Kind {
        let text = Kind<String>.plain("extension", like: "\"PIPELINING\"")
        var word = text
        word.parse = { node throws(ValueFault) in
            let written = try text.parse(node)
            let name = written.uppercased().split(separator: " ").joined(separator: " ")
            if Settings.hideableExtensions.contains(name) { return name }
            let names = Settings.hideableExtensions.map { $0.lowercased() }
            let guess =
                nearest(name, among: names) ?? names.first { $0 == "auth \(name)".lowercased() }
            let all = Settings.keywords.joined(separator: ", ")
            throw ValueFault(
                what: "\(text.print(written)) is no extension that can be hidden",
                remedy: guess.map { "did you mean \"\($0.uppercased())\"?" }
                    ?? "choose from \(all), or name one mechanism, as \"AUTH PLAIN\"")
        }
        return .list(of: word, limit: 100, name: "list of EHLO keywords")
    }
}

extension Check {
    mutating func hiddenExtensions(of route: Settings.Route, _ path: String) {
        let hidden = route.hiddenExtensions
        let key = "\(path).hide_extensions"
        let hidesTLS = hidden.contains("STARTTLS") && route.scheme != .smtps
        if hidesTLS, route.tls == .encrypt || route.tls == .verify || !route.certificate.isEmpty {
            self.fault(key, "STARTTLS is hidden, but this route requires TLS", "do not hide it")
        } else if route.minimumTLS != .tls12, hidesTLS || route.tls == .none {
            self.fault("\(path).min_tls", "min_tls on a route without TLS", "remove it")
        }
        let usable = route.oauth.tokenURL == nil ? ["AUTH PLAIN", "AUTH LOGIN"] : ["AUTH XOAUTH2"]
        if !route.user.isEmpty, hidden.contains("AUTH") || usable.allSatisfy(hidden.contains) {
            self.fault(
                key, "this route has a user, but every way to sign in is hidden",
                "leave \(usable.joined(separator: " or ")) visible, or remove user")
        }
    }

    mutating func hiddenExtensions(of listener: Settings.Listener, _ path: String) {
        let hidden = listener.hiddenExtensions
        let key = "\(path).hide_extensions"
        let needsSignIn = listener.mode == .submission && listener.offersSignIn
        if hidden.contains("STARTTLS"), listener.tls == .starttls,
            listener.requiresTLS || needsSignIn
        {
            self.fault(
                key, "STARTTLS is hidden, but the clients of this listener need TLS",
                "do not hide it")
        }
        if hidden.contains("AUTH"), needsSignIn {
            self.fault(
                key, "AUTH is hidden on a submission listener",
                "do not hide it, or set auth = false if nobody is to sign in")
        }
    }
}
