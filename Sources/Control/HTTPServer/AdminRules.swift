// AdminRules.swift - the settings that a request is answered by. A reload replaces them.

import Primitives
import Settings

package struct AdminRules: Sendable {
    let token: [UInt8]?
    package let messageBytes: Int
    package let isDev: Bool
    let devHosts: [String]
    let portPolicy: APIPortPolicy
    let singleSignOn: SingleSignOn
    /// The balancers that send PROXY headers to any port of this node.
    private let balancers: [AddressRange]

    /// `api.url`.
    package var url: String? { self.portPolicy.api.url }

    init(_ settings: Settings) {
        self.token = settings.admin.token.isEmpty ? nil : Array(settings.admin.token.utf8)
        self.portPolicy = APIPortPolicy(api: settings.api)
        self.singleSignOn = SingleSignOn(settings: settings.sso)
        self.isDev = settings.isDev
        self.devHosts = settings.devHosts
        self.messageBytes = settings.relay.maxMessageBytes
        self.balancers =
            settings.listeners.filter(\.proxyProtocol).flatMap(\.proxyTrusted)
            + (settings.api.proxyProtocol ? settings.api.proxyTrusted : [])
    }

    /// Whether a connection may begin with a PROXY header where the port requires none.
    func isBalancer(_ address: IPAddress?) -> Bool {
        guard let address else { return false }
        return self.balancers.contains { $0.contains(address) }
    }
}
