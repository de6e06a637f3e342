// OAuthTokenSource.swift - where Delivery gets the tokens with which routes sign in.
//
// See       Operations' AccessTokens; Docs/Internals/Secrets.md#oauth.

package import Settings

/// Callable from any thread.
package protocol OAuthTokenSource: AnyObject, Sendable {
    /// A token that has not expired.
    func token(for client: OAuthClient) async throws(TokenFailure) -> String

    /// The next host has refused this token.
    ///
    /// - Returns: whether `token(for:)` will give another one.
    func refused(_ token: String, of client: OAuthClient) async -> Bool

    /// The next host has accepted this token.
    func accepted(_ token: String, of client: OAuthClient) async

    /// An operator wants mail tried now, so earlier failures and refusals delay nothing.
    func endPauses() async
}

/// Why there is no token. Its texts hold no secret.
package struct TokenFailure: Error, Equatable, Sendable {
    /// Precedes the reason in the reply with which mail waits.
    package static let replyPrefix = "no token: "
    /// Precedes the reason if the endpoint has not answered.
    package static let noAnswerPrefix = "no answer: "

    package var reason: String
    package var remedy: String
    /// The endpoint's Retry-After.
    package var retryAfter: String?

    package init(_ reason: String, remedy: String) {
        (self.reason, self.remedy) = (reason, remedy)
    }
}
