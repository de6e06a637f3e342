// SettingsDraft.swift - settings that are made from options and variables, whose faults name those.

import CLI
import CommandIO
import Primitives
import Settings

struct SettingsDraft {
    private var lines: [(text: String, source: String?)] = []

    var text: String { self.lines.map { $0.text + "\n" }.joined() }

    mutating func add(_ lines: String..., from source: String? = nil) {
        self.lines += lines.map { ($0, source) }
    }

    mutating func set(_ key: String, _ value: GivenValue?) {
        if let value { self.add(Settings.line(key, value.text), from: value.source) }
    }

    /// The fault of a main file with this text, under the name of what gave its line.
    func located(_ fault: SettingsFault) -> SettingsFault {
        guard fault.file == nil, self.lines.indices.contains(fault.line - 1),
            let source = self.lines[fault.line - 1].source
        else { return fault }
        return SettingsFault(file: source, line: 0, what: fault.what, remedy: fault.remedy)
    }
}

/// The route for all mail.
struct SmartHost {
    var via: GivenValue?
    var user: GivenValue?
    var password: GivenValue?
    var passwordFile: GivenValue?
    var tls: GivenValue?
    /// The route's keys for OAuth, which replace a password.
    var oauth: [(key: String, value: String, source: String)] = []

    /// - Parameter via: the option, which wins over its variable.
    init(via: String?, _ variables: RelayVariables) {
        self.via = GivenValue(via, from: "--via") ?? variables[.via]
        self.user = variables[.user]
        self.password = variables[.password]
        self.passwordFile = variables[.passwordFile]
        self.tls = variables[.tls]
    }

    var hasLogin: Bool { (self.user ?? self.password ?? self.passwordFile) != nil }
    var lacksPassword: Bool { self.user != nil && (self.password ?? self.passwordFile) == nil }

    /// Adds nothing for delivery by MX.
    ///
    /// - Parameter isStored: the route goes into the cluster's settings. `setup` then decides on
    ///   `moves_keep_tls`, since the former route may have demanded TLS for moved mail.
    func write(into draft: inout SettingsDraft, isStored: Bool = true) throws(CommandFailure) {
        try self.checkCompleteness()
        guard var via, via.text != "mx" else { return }
        via.text = Self.url(via.text)
        draft.add("", "[[route]]", "domains = [\"*\"]")
        draft.set("via", via)
        draft.set("user", self.user)
        draft.set("password", self.password)
        if let file = self.passwordFile {
            let path = try SetupFiles.absolute(file.text)
            draft.add(Settings.line("password_file", path), from: file.source)
        }
        for (key, value, source) in self.oauth {
            draft.add(Settings.line(key, value), from: source)
        }
        let authority = via.text.split(separator: "/").dropFirst().first ?? ""
        let host = Syntax.endpoint(authority, defaultPort: 25)?.host ?? "localhost"
        let isLocal = host == "localhost" || IPAddress(host)?.isLoopback == true
        if let tls {
            draft.add(Settings.line("tls", tls.text.lowercased()), from: tls.source)
        } else if !isLocal, self.user != nil || via.text.hasPrefix("smtps:") {
            draft.add("tls = \"verify\"")
            // The operator has not asked for this, so it is no demand for moved mail.
            if !isStored { draft.add("moves_keep_tls = false") }
        }
    }

    private func checkCompleteness() throws(CommandFailure) {
        let secret = self.password ?? self.passwordFile
        var fault: String?
        if let via, WebURL(via.text, allowsUser: true) != nil {
            fault =
                "\(via.source): a URL is not a smart host; to post mail to an application, add a "
                + "[[route]] with posthouse config add"
        } else if let via, via.text.contains("@") {
            fault =
                "\(via.source) must have no user or password, since logs and the process list "
                + "show it; use POSTHOUSE_VIA_USER and POSTHOUSE_VIA_PASSWORD"
        } else if self.via?.text ?? "mx" == "mx", let idle = self.user ?? secret ?? self.tls {
            fault = "\(idle.source) is for a smart host; name one with POSTHOUSE_VIA or --via"
        } else if let user, secret == nil, self.oauth.isEmpty {
            fault = "\(user.source) needs POSTHOUSE_VIA_PASSWORD or POSTHOUSE_VIA_PASSWORD_FILE"
        } else if let secret, self.user == nil {
            fault = "\(secret.source) needs POSTHOUSE_VIA_USER"
        } else if let password, let passwordFile {
            fault = "\(password.source) and \(passwordFile.source) are both given; keep one"
        }
        if let fault { throw CommandFailure(.configuration, fault) }
    }

    /// Also takes a host as Postfix's `relayhost` has it: "host:587" or "[host]:587".
    private static func url(_ text: String) -> String {
        guard !text.contains("/"), Settings.Route.Scheme(rawValue: text) == nil else { return text }
        let isIPv6 = text.count { $0 == ":" } > 1
        let host = isIPv6 ? text : text.withoutBrackets
        return (host.hasSuffix(":465") ? "smtps://" : "smtp://") + host
    }
}
