// RoutePosting.swift - the keys and checks of a route whose `via` is an http or https URL.

import Primitives

extension Settings {
    package struct Posting: Hashable, Sendable {
        package enum Format: String, Hashable, Sendable, CaseIterable { case raw, ses }

        /// Only a route that posts its mail has a URL. Only the URL's `origin` may be shown.
        package var url: WebURL?
        package var format = Format.raw
        package var secretFile = ""
        /// One for each line of `secretFile`.
        package var secrets: [[UInt8]] = []
        package init() {}

        /// Rails Action Mailbox chooses a mailbox by To and Cc, so it would process the request of
        /// each recipient in the same mailbox.
        package var joinsRecipients: Bool {
            self.format == .raw && self.url?.path.contains("/action_mailbox/") == true
        }

        /// Whether requests cross the network without TLS.
        package var isExposed: Bool {
            guard let url, !url.isSecure else { return false }
            return url.server.host != "localhost" && IPAddress(url.server.host)?.isLoopback != true
        }
    }
}

extension WebURL {
    /// The URL without the parts that may hold a secret.
    package var origin: String { "\(self.isSecure ? "https" : "http")://\(self.server.authority)" }

    /// The URL as it is shown to those who may not see secrets.
    package var masked: String { "\(self.origin)/…" }

    /// `USER:PASSWORD`. A user alone has an empty password.
    package var basicAuth: String? {
        self.userInfo.map { percentDecoded($0[...]) + ($0.contains(":") ? "" : ":") }
    }

    var textWithSecrets: String {
        let login = self.userInfo.map { $0 + "@" } ?? ""
        return "\(self.isSecure ? "https" : "http")://\(login)\(self.server.authority)\(self.path)"
    }

    /// Whether the text is meant as a URL, even if it is not a valid one.
    package static func isMeant(by text: String) -> Bool {
        let start = text.drop { !$0.isLetter }.prefix(6).lowercased()
        return start.hasPrefix("http:") || start == "https:"
    }
}

extension Catalogue {
    static let postingKeys: [Key<Settings.Route>] = [
        Key(
            "format", .choice, \.posting.format,
            "The request format for a route to an http or https URL. \"raw\" posts the message "
                + "itself. \"ses\" posts the notification that Amazon SES sends for received "
                + "mail."
        ),
        Key(
            "secret_file", .file, \.posting.secretFile,
            "A file with the secret that signs the requests of a route to an http or https URL. "
                + "The format is the same as for a [[webhook]]."
        ),
    ]
}

extension Settings.Route {
    /// The keys of next hosts that also apply to this route's URL.
    var hostKeysOfURL: [String] {
        guard let url = self.posting.url else { return [] }
        var names = ["user", "password", "password_file"]
        if url.isSecure { names.append("ca") }
        if self.verify == Verify.none { names.append("verify") }
        return names
    }
}

extension Check {
    mutating func posting(_ route: inout Settings.Route, _ path: String) {
        if !route.ca.isEmpty { self.pem(route.ca, "\(path).ca", holds: "CERTIFICATE") }
        if !route.posting.secretFile.isEmpty {
            route.posting.secrets = self.signingSecrets(in: route.posting.secretFile, path)
        }
        if route.posting.url?.userInfo != nil, !route.user.isEmpty {
            self.fault("\(path).user", "the URL in via already has a user", "remove one of them")
        }
    }
}

extension Warnings {
    mutating func posting(of route: Settings.Route, _ path: String) {
        guard let url = route.posting.url else { return }
        let hasLogin = !route.user.isEmpty || url.userInfo != nil
        if !hasLogin, route.posting.secretFile.isEmpty {
            self.warn(
                "\(path).via",
                "requests to \(route.viaText) have neither a signature nor a login, so anybody "
                    + "who knows the URL can forge them",
                "add secret_file, or user and password_file")
        }
        if let (what, remedy) = route.faultOfPlainLogin { self.warn("\(path).via", what, remedy) }
    }
}
