// ClientConnection+Token.swift - gets the token for AUTH, and tells what became of it.
//
// Order     a refused token is reported BEFORE the connection ends, so that the next connection
//           gets another one.
// See       OAuthTokenSource.

import NIOCore
import NodeAPI
import Primitives
import SMTP
import Settings

extension ClientConnection {
    /// The session's deadline runs meanwhile.
    func getToken() {
        self.rearm(.now())
        guard let tokens = self.owner.tokens, let client = self.oauth else {
            unreachable("a route with OAuth on a node without tokens")
        }
        Task { [loop = self.owner.loop] in
            let result: Result<String, TokenFailure>
            do throws(TokenFailure) {
                result = .success(try await tokens.token(for: client))
            } catch {
                result = .failure(error)
            }
            loop.execute { self.use(result, of: client) }
        }
    }

    private func use(_ result: Result<String, TokenFailure>, of client: OAuthClient) {
        guard !self.hasEnded else { return }
        self.prepareOut()
        switch result {
        case .success(let token):
            self.owner.trial?.note("has an OAuth token for \(client)")
            self.perform(self.session.use(token: token, into: &self.out))
        case .failure(let failure):
            // The host was reached, so its mail waits for it, as after a wrong password.
            self.destination.wasRefused = true
            self.owner.trial?.note("no OAuth token: \(failure.reason); \(failure.remedy)")
            self.perform(
                self.session.lackToken(TokenFailure.replyPrefix + failure.reason, into: &self.out))
        }
        self.flush()
    }

    func noteSignIn() {
        guard let token = self.session.token, let tokens = self.owner.tokens,
            let client = self.oauth
        else { return }
        Task { await tokens.accepted(token, of: client) }
    }

    /// A new connection tries another token, if there is one: a host may close this one.
    func tokenRefused(_ failure: ClientFailure) {
        guard let token = self.session.token, let tokens = self.owner.tokens,
            let client = self.oauth
        else { return self.failed(failure) }
        // The host's answer to QUIT, or its closing, must not end the connection first.
        self.isJudgingToken = true
        Task { [loop = self.owner.loop] in
            let hasAnother = await tokens.refused(token, of: client)
            loop.execute {
                guard !self.hasEnded else { return }
                guard hasAnother else { return self.failed(failure) }
                self.owner.trial?.note("the token is refused; trying a new one")
                self.leave(.reconnect, Self.closed)
            }
        }
    }
}
