// OAuthClient.swift - what a route's tokens are asked for with, wherever its files are kept.

package struct OAuthClient: Hashable, Sendable, CustomStringConvertible {
    package var user: String
    package var url: WebURL
    package var id: String
    /// "": a public client, or one with a certificate.
    package var secret: String
    package var scope: String
    /// As the operator gave it; the cluster may have a newer one. "": client credentials.
    package var refreshToken: String
    /// PEM texts, which are empty unless the client proves its identity with a certificate.
    package var certificate = ""
    package var key = ""

    /// Without secrets.
    package var description: String { "\(self.user) at \(self.url.server.host)" }
}
