// Settings+Syntax.swift - checks and writes single values, for commands that make settings files.

import Primitives

extension Settings {
    package static func isName(_ text: String) -> Bool { Syntax.isName(text) }

    /// A host and optional peer port; nil if `text` is not one.
    package static func peerEndpoint(_ text: String) -> Endpoint? {
        let port = Cluster().listen.port
        if IPAddress(text) != nil { return Endpoint(host: text, port: port) }
        return Syntax.endpoint(text, defaultPort: port).flatMap { $0.port > 0 ? $0 : nil }
    }

    /// `key = "text"`. TOML knows every escape that our JSON uses.
    package static func line(_ key: String, _ text: String) -> String {
        "\(key) = \(String(decoding: JSON.text(text).bytes, as: UTF8.self))"
    }

    package static func line(_ key: String, _ list: [String]) -> String {
        "\(key) = \(String(decoding: JSON.list(list.map { .text($0) }).bytes, as: UTF8.self))"
    }
}
