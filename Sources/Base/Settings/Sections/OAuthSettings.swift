// OAuthSettings.swift - the keys of a route that signs in with OAuth 2, and their checks.
//
// See       Docs/Guides/SmartHosts.md#with-oauth-2.

import Primitives

extension Settings {
    package struct OAuth: Hashable, Sendable {
        /// The size limit of an access token or a refresh token. Microsoft's have about 2,000
        /// bytes.
        package static let tokenBytesMax = 16_384

        package var tokenURL: WebURL?
        package var clientID = ""
        package var scope = ""
        package var clientSecretFile = ""
        package var refreshTokenFile = ""
        /// The first lines of these files.
        package var clientSecret = ""
        package var refreshToken = ""
        package var certificateFile = ""
        package var keyFile = ""
        /// The PEM texts of these files.
        package var certificate = ""
        package var key = ""
        package init() {}

        /// Printable ASCII (RFC 6749 §A.12, §A.17). A space would end it in an AUTH command.
        package static func isToken(_ text: String) -> Bool {
            (1...Self.tokenBytesMax).contains(text.utf8.count)
                && text.utf8.allSatisfy { $0 > 0x20 && $0 < 0x7F }
        }
    }
}

extension Settings.Route {
    package var oauthClient: OAuthClient? {
        self.oauth.tokenURL.map {
            OAuthClient(
                user: self.user, url: $0, id: self.oauth.clientID, secret: self.oauth.clientSecret,
                scope: self.oauth.scope, refreshToken: self.oauth.refreshToken,
                certificate: self.oauth.certificate, key: self.oauth.key)
        }
    }
}

extension Catalogue {
    static var oauthKeys: [Key<Settings.Route>] {
        let url = Kind<WebURL>.text(
            "URL", like: "\"https://login.example/token\"",
            rule: "an https URL without a user, spaces or #", { WebURL($0) })
        return [
            Key(
                "oauth_token_url", .optional(url), \.oauth.tokenURL,
                "The provider's token endpoint. If this key is set, `user` authenticates with "
                    + "OAuth 2 instead of a password; see "
                    + "Docs/Guides/SmartHosts.md#with-oauth-2."),
            Key(
                "oauth_client_id", .plain("text", like: "\"…\""), \.oauth.clientID,
                "The id of the application, as registered with the provider."),
            Key(
                "oauth_client_secret_file", .file, \.oauth.clientSecretFile,
                "File whose first line is the application's secret."),
            Key(
                "oauth_certificate", .file, \.oauth.certificateFile,
                "A PEM file with a certificate that is registered for the application. It replaces "
                    + "the application's secret (RFC 7523)."
            ).since(.v8),
            Key(
                "oauth_key", .file, \.oauth.keyFile,
                "A PEM file with the private RSA key of `oauth_certificate`."
            ).since(.v8),
            Key(
                "oauth_scope", .plain("text", like: "\"https://mail.google.com/\""), \.oauth.scope,
                "The scopes to request, separated by spaces. If empty, the provider's default "
                    + "applies."),
            Key(
                "oauth_refresh_token_file", .file, \.oauth.refreshTokenFile,
                "A file whose first line is a refresh token. The cluster stores any replacement "
                    + "tokens, and never changes the file. If empty, the client credentials "
                    + "grant is used."),
        ]
    }
}

extension Check {
    /// - Returns: whether the route is meant to sign in with a token.
    mutating func oauth(_ route: inout Settings.Route, _ path: String) -> Bool {
        let oauth = route.oauth
        guard oauth != Settings.OAuth() else { return false }
        guard let url = oauth.tokenURL else {
            self.fault(path, "oauth_… keys without oauth_token_url", "add it, or remove them")
            return true
        }
        let key = "\(path).oauth_token_url"
        if !url.isSecure, !Self.isLoopback(url.server.host) {
            self.fault(key, "secrets would be sent to \(url.server.host) in the clear", "use https")
        }
        if route.user.isEmpty { self.fault(key, "OAuth without user", "add the mailbox as user") }
        if oauth.clientID.isEmpty {
            self.fault(key, "OAuth without oauth_client_id", "add the application's id")
        }
        if !route.password.isEmpty || !route.passwordFile.isEmpty {
            self.fault(key, "a password and OAuth both given", "remove one of them")
        }
        if oauth.clientSecretFile.isEmpty, oauth.refreshTokenFile.isEmpty, oauth.keyFile.isEmpty {
            self.fault(
                key, "OAuth without a secret",
                "add oauth_client_secret_file, oauth_certificate with oauth_key, or "
                    + "oauth_refresh_token_file")
        }
        self.clientCertificate(&route.oauth, path)
        if !oauth.clientSecretFile.isEmpty {
            route.oauth.clientSecret =
                self.secret(oauth.clientSecretFile, "\(path).oauth_client_secret_file") ?? ""
        }
        if !oauth.refreshTokenFile.isEmpty {
            route.oauth.refreshToken = self.refreshToken(
                oauth.refreshTokenFile, "\(path).oauth_refresh_token_file")
        }
        return true
    }

    private mutating func clientCertificate(_ oauth: inout Settings.OAuth, _ path: String) {
        let (certificate, key) = ("\(path).oauth_certificate", "\(path).oauth_key")
        guard oauth.certificateFile.isEmpty == oauth.keyFile.isEmpty else {
            return self.fault(
                oauth.keyFile.isEmpty ? certificate : key,
                "only one of oauth_certificate and oauth_key is given", "add the other")
        }
        guard !oauth.keyFile.isEmpty else { return }
        if !oauth.clientSecretFile.isEmpty {
            self.fault(
                certificate, "a client secret and a certificate both given", "remove one of them")
        }
        oauth.certificate = self.pemText(oauth.certificateFile, certificate, holds: "CERTIFICATE")
        oauth.key = self.pemText(oauth.keyFile, key, holds: "PRIVATE KEY")
    }

    private mutating func pemText(_ file: String, _ path: String, holds label: String) -> String {
        guard let bytes = self.file(file, path) else { return "" }
        self.pem(file, path, holds: label)
        return String(decoding: bytes, as: UTF8.self)
    }

    private mutating func refreshToken(_ file: String, _ path: String) -> String {
        guard let token = self.secret(file, path) else { return "" }
        if token.hasPrefix("{") || !Settings.OAuth.isToken(token) {
            self.fault(
                path, "the first line of \(file) is no refresh token",
                "put only the value of refresh_token there, without JSON or spaces")
        }
        return token
    }

    private static func isLoopback(_ host: String) -> Bool {
        host == "localhost" || IPAddress(host)?.isLoopback == true
    }
}
