// Caller.swift - who is at the other end of a request.

package import API
import Glibc
import NIOCore
import Networking
import NodeAPI
package import Primitives
package import QueueModel

package struct Caller: Sendable {
    package enum Credential: Equatable, Sendable {
        /// The endpoint is open to anybody, so none was checked.
        case none
        case token
        case key(APIKey)
        /// A `Dialect` has yet to check the signature. It gives no rights.
        case claimed(APIKey)
        /// On the `AdminSocket`, or on loopback without a token. The kernel knows the user.
        case localUser
        /// A reverse proxy has signed the person in; see `SingleSignOn`.
        case person(SignedInPerson)
        /// Any client of `posthouse dev` without one of its keys. SES's clients have an account.
        /// A remote client is not on loopback; see DevAccess.swift.
        case developer(account: String?, isRemote: Bool)
    }

    var client: SocketAddress?
    var server: SocketAddress?
    /// The client, as a trusted proxy has named it.
    var proxied: IPAddress?
    /// The connection has begun with an optional PROXY header. So `client` is a balancer, and
    /// the real client is unknown.
    var isTunneled = false
    package internal(set) var credential = Credential.none
    /// Root or the relay's user, if the request has come through the `AdminSocket`.
    var socketUser: UInt32?
    /// Whether a `.localUser` other than root and the relay's user may send mail.
    var mayAnyUserSend = false
    /// Set if the key is a platform's.
    var platformAccess: PlatformAccess?

    /// The other end of the connection.
    package var address: IPAddress? {
        guard self.socketUser == nil else { return IPAddress(v4: 0x7F00_0001) }
        let address = self.proxied ?? self.client.flatMap { IPAddress($0) }
        // A balancer on this machine must not make its clients look local.
        return self.isTunneled && address?.isLoopback == true ? nil : address
    }

    /// For the log.
    var text: String {
        guard self.socketUser == nil else { return "127.0.0.1" }
        return self.proxied?.description ?? self.client?.ipAddress ?? "-"
    }

    /// The user on this machine; nil: unknown. Each use asks the kernel.
    package var user: UInt32? {
        get async {
            if let socketUser { return socketUser }
            guard let client, let server else { return nil }
            return await SocketOwner.user(of: client, connectedTo: server)
        }
    }

    package var key: APIKey? { if case .key(let key) = self.credential { key } else { nil } }

    package var person: SignedInPerson? {
        if case .person(let person) = self.credential { person } else { nil }
    }

    /// Nil for an operator.
    package var account: String? {
        if let platformAccess { return platformAccess.account }
        if case .developer(let account, _) = self.credential { return account }
        return self.key.flatMap { $0.account.nilIfEmpty }
    }

    package var platform: String? { self.platformAccess?.name }

    mutating func accept(_ credential: Credential) {
        self.credential = credential
        guard case .key(let key) = credential, key.role == Role.platform.rawValue else { return }
        self.platformAccess = PlatformAccess(key.name.lowercased())
    }

    /// Whose upload memory a body takes. Who knows only a key's id must not use up its account's
    /// share, and an account must not get one more for each of its keys.
    var share: String? {
        if case .claimed(let key) = self.credential {
            "unsigned \(key.account)"
        } else {
            self.platformAccess?.share ?? self.account
        }
    }

    /// Empty without a key.
    package var keyID: String { self.key?.id ?? "" }

    /// A person has the permissions of all of the person's roles.
    package func has(_ permission: Permission) async -> Bool {
        if let person { return person.roles.contains { $0.has(permission) } }
        if self.credential == .localUser, permission.audience == .localUsers,
            permission != .send || self.mayAnyUserSend
        {
            return true
        }
        if case .developer = self.credential,
            [.readContent, .readKept, .resend].contains(permission)
        {
            return true
        }
        return await self.role?.has(permission) == true
    }

    /// Nil for an ordinary local user. For a person, this is the widest role.
    package var role: Role? {
        get async {
            switch self.credential {
            case .none, .claimed: return nil
            case .token: return .admin
            case .developer(_, let isRemote): return isRemote ? .send : .admin
            case .key(let key): return Role(rawValue: key.role)
            case .person(let person): return person.roles.first
            case .localUser:
                let user = await self.user
                return user == 0 || user == geteuid() ? .admin : nil
            }
        }
    }

    /// For the log, for events, and for rows that keep who has made them.
    package var name: String { get async { Self.name(await self.who, keyID: self.keyID) } }

    static func name(_ who: String, keyID: String) -> String {
        keyID.isEmpty ? who : "\(who) (key \(keyID))"
    }

    /// The name of a key, a person or a local user, `token`, or "" if it is unknown.
    package var who: String {
        get async {
            switch self.credential {
            case .none, .claimed: return ""
            case .token: return "token"
            case .developer: return "developer"
            case .key(let key): return key.name
            case .person(let person): return person.name
            case .localUser:
                guard let user = await self.user else { return "" }
                return await SocketOwner.name(ofUser: user)
            }
        }
    }
}
