// AdminRules.swift - the settings that a request is answered by. A reload replaces them.

import Settings

package struct AdminRules: Sendable {
    let token: [UInt8]?
    package let messageBytes: Int
    package let isDev: Bool
    let portPolicy: APIPortPolicy

    /// `api.url`.
    package var url: String? { self.portPolicy.api.url }

    init(_ settings: Settings) {
        self.token = settings.admin.token.isEmpty ? nil : Array(settings.admin.token.utf8)
        self.portPolicy = APIPortPolicy(api: settings.api)
        self.isDev = settings.isDev
        self.messageBytes = settings.relay.maxMessageBytes
    }
}
