// AdminCaller.swift - who is at the other end of an admin connection.
//
// Without a token, any local account may submit mail and read health and metrics. Everything else
// is restricted to root and the relay's own user. The kernel identifies the account.

import Glibc
import NIOCore
import Networking

struct AdminCaller: Sendable {
    var client: SocketAddress?
    var server: SocketAddress?

    /// For the log.
    var text: String { self.client?.ipAddress ?? "-" }

    /// The account on this machine; nil: unknown.
    var user: UInt32? {
        get async {
            guard let client, let server else { return nil }
            return await SocketOwner.user(of: client, connectedTo: server)
        }
    }

    /// The caller's name, for logging actions on mail.
    ///
    /// - Parameter hasToken: whether the caller authenticated with the token.
    func name(hasToken: Bool) async -> String {
        if hasToken { return "token" }
        guard let user = await self.user else { return "" }
        return await SocketOwner.name(ofUser: user)
    }

    /// Whether an account may read and change everybody's mail.
    static func mayOperate(_ user: UInt32?) -> Bool { user == 0 || user == geteuid() }
}
