// JoinRoutes.swift - makes and revokes join tokens.

package import API
import Logging
import MailQueue
package import Operations
import Primitives

extension RouteList<OperatorService> {
    mutating func addJoinTokens() {
        self.add(API.createJoinToken) { call, input in
            let lifetime = input.body.lifetimeMilliseconds.map { Duration.milliseconds($0) }
            let made = try await call.node.newJoinToken(lifetime ?? TokenRecord.lifetimeMax)
            await call.audit("join token made", ["id": "\(made.id)", "expires": "\(made.expires)"])
            return made
        }
        self.add(API.revokeJoinTokens) { call, _ in
            var answer = RevokedTokensDocument()
            (answer.tokens, answer.nodes) = try await call.node.revokeJoinTokens()
            await call.audit(
                "join tokens revoked",
                ["tokens": "\(answer.tokens)", "peers": "\(answer.nodes.joined(separator: " "))"])
            return answer
        }
    }
}

extension NoAuthority: APIErrorConvertible {
    package var apiError: APIError { APIError(.noAuthority, self.sentence) }
}
