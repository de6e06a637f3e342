// KeyNetworkChanges.swift - checks the networks that a caller gives an API key, and changes them.
//
// A caller never grants more than it has. For example, a key that is limited to 10.0.0.0/8 can
// limit another key to 10.1.0.0/16, but cannot remove the limit of that key.
//
// See       HTTPServer's KeyNetworks.swift, which enforces the limit.

import API
import Cluster
import Directories
import HTTPServer
import Logging
import Networking
import Primitives
import QueueModel
import Settings
import Tables

extension KeyService {
    /// A key that is limited to networks passes its limit on, whatever its role is.
    static func networks(_ texts: [String]?, grantedBy maker: APIKey?) throws(APIError)
        -> [AddressRange]
    {
        let outer = maker?.networks ?? []
        guard let texts else { return outer }
        // An unset variable in a script must not give a key for all networks.
        guard (1...APIKey.networksMax).contains(texts.count) else {
            throw APIError.invalid("networks takes 1 to \(APIKey.networksMax) networks")
        }
        var networks: [AddressRange] = []
        for text in texts {
            guard let network = AddressRange(text.filter { !$0.isWhitespace }) else {
                throw APIError.invalid(
                    "networks: \(String(text.prefix(64)).debugDescription) is not an address or a "
                        + "network such as 192.0.2.0/24")
            }
            guard outer.isEmpty || outer.contains(where: { $0.includes(network) }) else {
                throw APIError(
                    .forbidden, "\(network) is not within the networks of the key that you use")
            }
            if !networks.contains(network) { networks.append(network) }
        }
        return networks
    }

    func updateKey(_ call: Call, _ id: String, _ change: KeyChange) async throws
        -> UpdatedKeyDocument
    {
        let found = try await self.changeableKey(call, id)
        guard (change.networks == nil) == (change.permitsAllNetworks == true) else {
            throw APIError.invalid("give either networks or all_networks")
        }
        try Self.check(call, mayChange: found.row)
        if found.row.provenance == .declared { throw self.refusal(ofDeclared: found.row, call) }
        let maker = call.caller.key
        guard change.networks != nil || maker?.networks.isEmpty != false else {
            throw APIError(.forbidden, "the key that you use is limited to networks itself")
        }
        let key = found.row.limited(to: try Self.networks(change.networks, grantedBy: maker))
        if key.networks == found.row.networks {
            call.changedNothing()
        } else {
            let names = key.networks.map(\.description).joined(separator: " ")
            let facts: Logger.Metadata = [
                "id": "\(id)", "name": "\(key.name)",
                "networks": "\(names.isEmpty ? "all" : names)",
            ]
            let batch = TableBatch(replacing: found, with: key)
            _ = try await call.audit("key changed", facts) { row in
                try await self.node.tables.commit(batch, audit: row)
            }
        }
        var answer = UpdatedKeyDocument()
        answer.key = self.document(of: key, for: call.account)
        answer.unconfirmed = await self.unconfirmedNodes(call)
        return answer
    }

    private func refusal(ofDeclared key: APIKey, _ call: Call) -> APIError {
        // An account does not learn the operator's paths.
        let settings = call.isConfined ? Settings() : self.accounts.settings
        let index = settings.apiKeys.firstIndex {
            $0.name == key.name && $0.account ?? "" == key.account
        }
        return .declared("the key \(key.name)", at: "key[\(index ?? -1)]", in: settings)
    }

    private static func check(_ call: Call, mayChange key: APIKey) throws(APIError) {
        guard key.state(at: SystemClock.wallTime()) == .active else {
            throw APIError(.conflict, "the key \(key.name) has ended; make a new key")
        }
        guard call.caller.keyID != key.id else {
            throw APIError(
                .conflict,
                "a key cannot change its own networks, because a mistake would lock you out; "
                    + "use another key")
        }
        guard call.account != nil, let caller = call.caller.key else { return }
        guard let role = Role(rawValue: key.role),
            Role(rawValue: caller.role)?.includes(role) == true
        else {
            throw APIError(
                .forbidden, "the role \(key.role) may do more than this key; ask the operator")
        }
    }
}
