// Caller.swift - who is at the other end of a request.

import NIOCore
import Networking
import Primitives

struct Caller: Sendable {
    enum Credential: Equatable, Sendable {
        /// The endpoint is open to anybody, so none was checked.
        case none
        case token
        /// The node has no token, and so listens on loopback only. The kernel knows the user.
        case localUser
    }

    var client: SocketAddress?
    var server: SocketAddress?
    var credential = Credential.none
    /// Root or the relay's user, if the request has come through the `AdminSocket`.
    var socketUser: UInt32?

    /// The other end of the connection.
    var address: IPAddress? {
        self.socketUser == nil ? self.client.flatMap { IPAddress($0) } : IPAddress(v4: 0x7F00_0001)
    }

    /// For the log.
    var text: String { self.socketUser == nil ? self.client?.ipAddress ?? "-" : "127.0.0.1" }

    /// The user on this machine; nil: unknown. Each use asks the kernel.
    var user: UInt32? {
        get async {
            if let socketUser { return socketUser }
            guard let client, let server else { return nil }
            return await SocketOwner.user(of: client, connectedTo: server)
        }
    }

    /// Empty without a key.
    var keyID: String { "" }

    /// For the log, for events, and for rows that keep who has made them.
    var name: String { get async { Self.name(await self.who, keyID: self.keyID) } }

    static func name(_ who: String, keyID: String) -> String {
        keyID.isEmpty ? who : "\(who) (key \(keyID))"
    }

    /// A key's name, `token`, a local user's name, or "" if it is unknown.
    var who: String {
        get async {
            switch self.credential {
            case .none: return ""
            case .token: return "token"
            case .localUser:
                guard let user = await self.user else { return "" }
                return await SocketOwner.name(ofUser: user)
            }
        }
    }
}
