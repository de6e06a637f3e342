// AdminRules.swift - the settings that a request is answered by. A reload replaces them.

import Settings

struct AdminRules: Sendable {
    let token: [UInt8]?
    let messageBytes: Int
    let entrance: Entrance

    /// `api.url`.
    var url: String? { self.entrance.api.url }

    init(_ settings: Settings) {
        self.token = settings.admin.token.isEmpty ? nil : Array(settings.admin.token.utf8)
        self.entrance = Entrance(api: settings.api)
        self.messageBytes = settings.relay.maxMessageBytes
    }
}
