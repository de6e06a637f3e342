// TraceLog.swift - what a node logs, as lines of the world's trace.

import Logging

struct TraceLog: LogHandler {
    let world: World
    let name: String
    var metadata: Logger.Metadata = [:]
    var logLevel = Logger.Level.info

    init(_ world: World, _ name: String) {
        self.world = world
        self.name = name
    }

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { self.metadata[key] }
        set { self.metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        let facts = (event.metadata ?? [:]).map { "\($0.key)=\($0.value)" }.sorted()
        self.world.note("\(self.name): \(event.message) \(facts.joined(separator: " "))")
    }
}
