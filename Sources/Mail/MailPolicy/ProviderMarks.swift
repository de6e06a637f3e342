// ProviderMarks.swift - how a queue group's name says for which provider its route was chosen.
//
// Suppose that one route takes the mail for outlook, and a smart host takes the rest. If the smart
// host's mail were marked with its providers, it would fall into thousands of groups. So all
// providers that no route names share one mark. That mark is a hash of the named providers, which
// shows when it is out of date: a new route may name the provider of some of that mail.

import Primitives
import Settings

struct ProviderMarks: Sendable {
    /// No provider's name begins with this character.
    private static let otherPrefix = "~"

    private let named: Set<String>
    private let other: String

    init(_ settings: Settings) {
        self.named = Set(settings.routes.flatMap(\.selection.providers))
        var hash = StableHash()
        for name in self.named.sorted() {
            let patterns = settings.providers.filter { $0.name == name }.flatMap {
                $0.mx + $0.domains
            }
            hash.add(([name] + patterns).joined(separator: " ") + "\n")
        }
        self.other = Self.otherPrefix + String(UInt32(truncatingIfNeeded: hash.value), radix: 36)
    }

    var isEmpty: Bool { self.named.isEmpty }

    func mark(of provider: String) -> String {
        self.named.contains(provider) ? provider : self.other
    }

    func isOutdated(_ mark: String) -> Bool {
        mark.hasPrefix(Self.otherPrefix) && mark != self.other
    }
}
