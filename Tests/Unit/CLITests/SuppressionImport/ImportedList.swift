// ImportedList.swift - runs `suppress import` against a node that takes all that it is sent.

import Primitives
import Synchronization

struct ImportedList {
    let outcome: Outcome
    /// By address.
    private(set) var reasons: [String: String] = [:], times: [String: String] = [:]
    private(set) var causes: [String: String] = [:], lists: [String: String] = [:]
    private(set) var addresses: [String] = []
    /// The bodies of its requests.
    let requests: [String]

    /// The id with which its requests mark their entries.
    var importID: String {
        // Without JSON there is no id, which fails the test.
        (try? JSON.parse(Array((self.requests.first ?? "").utf8)))?["import"]?.asText ?? ""
    }

    var undoAdvice: String { "to undo this: posthouse suppress remove --import \(self.importID)" }

    init(_ text: String, _ options: String...) { self.init(bytes: Array(text.utf8), options) }

    /// - Parameter refused: the node fails the first `failures` requests that have this address.
    init(
        bytes: [UInt8], _ options: [String] = [], file: String = "-", typed: [String]? = nil,
        failingAt refused: String = "none", failures: Int = .max
    ) {
        let failed = Atomic(0)
        let node = FakeNode {
            let part = Self.entries(in: $0.body).compactMap { $0["address"]?.asText }
            let fails =
                part.contains(refused) && failed.add(1, ordering: .relaxed).oldValue < failures
            return .init(status: fails ? 503 : 200, body: "{\"changed\":\(part.count)}")
        }
        defer { node.stop() }
        self.outcome = runAll(
            ["suppress", "import", file, "--server", node.url] + options, bytes: bytes,
            typed: typed)
        self.requests = node.requests.map(\.body)
        for entry in self.requests.flatMap(Self.entries) {
            let address = entry["address"]?.asText ?? ""
            self.addresses.append(address)
            self.reasons[address] = entry["reason"]?.asText
            self.causes[address] = entry["cause"]?.asText
            self.lists[address] = entry["list"]?.asText
            self.times[address] = entry["since"]?.asText
        }
        self.addresses.sort()
    }

    private static func entries(in body: String) -> [JSON] {
        // Without JSON there are no entries, which fails the test.
        guard let request = try? JSON.parse(Array(body.utf8)) else { return [] }
        return request["entries"]?.asList ?? []
    }
}
