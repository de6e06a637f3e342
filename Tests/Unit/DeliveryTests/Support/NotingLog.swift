import Logging
import Synchronization

/// Keeps what is logged.
final class NotingLog: Sendable {
    struct Line: Sendable {
        var message: String
        var metadata: [String: String]
        subscript(key: String) -> String? { self.metadata[key] }
    }
    private let all = Mutex<[Line]>([])
    var lines: [Line] { self.all.withLock { $0 } }

    var logger: Logger { Logger(label: "test") { _ in Handler(log: self) } }

    private struct Handler: LogHandler {
        let log: NotingLog
        var logLevel = Logger.Level.info
        var metadata: Logger.Metadata = [:]
        subscript(metadataKey key: String) -> Logger.Metadata.Value? {
            get { self.metadata[key] }
            set { self.metadata[key] = newValue }
        }
        func log(event: LogEvent) {
            let metadata = (event.metadata ?? [:]).mapValues { "\($0)" }
            self.log.all.withLock {
                $0.append(Line(message: event.message.description, metadata: metadata))
            }
        }
    }
}
