// AdminRules.swift - the settings that a request is answered by. A reload replaces them.

import Settings

package struct AdminRules: Sendable {
    let token: [UInt8]?
    package let messageBytes: Int
    let entrance: Entrance

    /// `api.url`.
    package var url: String? { self.entrance.api.url }

    init(_ settings: Settings) {
        self.token = settings.admin.token.isEmpty ? nil : Array(settings.admin.token.utf8)
        self.entrance = Entrance(api: settings.api)
        self.messageBytes = settings.relay.maxMessageBytes
    }
}
