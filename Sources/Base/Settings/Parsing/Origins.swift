// Origins.swift - where certain settings are written.

/// Any two are equal: a setting that moves to another line has not changed.
package struct Origins: Hashable, Sendable {
    private static let kept = [
        "relay.", "listener[", "account[", "key[", "domain[", "webhook[", "feedback.domain",
        "history.keep_content", "history.content_size", "pool[",
    ]

    private var places: [String: String] = [:]

    init() {}

    init(_ places: Places) {
        self.places = places.written.filter { Self.kept.contains(where: $0.key.hasPrefix) }
            .mapValues { $0.text(places.mainFile) }
    }

    /// "posthouse.toml:12" for a path like `relay.allow[2]`; nil for a default.
    package subscript(path: String) -> String? { self.places[path] }

    package static func == (a: Origins, b: Origins) -> Bool { true }

    package func hash(into hasher: inout Hasher) {}
}
