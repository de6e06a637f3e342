// LogLines.swift - the log back end: one JSON object per line, on standard error.
//
// Takes     swift-log events from any thread, buffered unformatted.
// Gives     {"time":…,"level":…,"msg":…, then the metadata}; lines are whole, never interleaved.
//           Under journald each line has a severity prefix, which journald strips: `<4>{…}`.
// Threads   a dedicated thread formats and writes the lines; event loops only enqueue events.
// Limits    written every 200 ms or 1,000 events, a warning or worse at once.

import Glibc
import Logging
import NIOPosix
import Networking
import Primitives
import Synchronization

/// A log event before formatting.
private struct LoggedEvent {
    var time: WallTime
    var level: Logger.Level
    var message: Logger.Message
    var common: Logger.Metadata
    var metadata: Logger.Metadata?
}

/// Buffers events. A dedicated thread writes them in batches, so a stalled reader never blocks an
/// event loop.
final class LogSink: Sendable {
    /// This many buffered events trigger an immediate write.
    private static let batchEvents = 1000
    /// Buffer limit for a stalled reader. Further events are dropped and counted.
    private static let eventsMax = 20_000
    private static let interval = Duration.milliseconds(200)

    private struct State {
        var events: [LoggedEvent] = []
        var dropped = 0
    }
    private let state = Mutex(State())
    /// Held while writing, so that two batches do not overtake each other.
    private let writing = Mutex<Void>(())
    private let stopping = Atomic<Bool>(false)
    private let thread = NIOThreadPool(numberOfThreads: 1)
    private let wake = Wake()
    private let isJournal = StandardError.isJournal

    func start() {
        self.thread.start()
        self.thread.submit { _ in
            while !self.stopping.load(ordering: .relaxed) {
                self.wake.wait(atMost: Self.interval)
                self.flush()
            }
        }
    }

    fileprivate func append(_ event: LoggedEvent) {
        let isUrgent = event.level >= .warning
        let isFull = self.state.withLock { state in
            guard state.events.count < Self.eventsMax else {
                state.dropped += 1
                return false
            }
            state.events.append(event)
            return state.events.count == Self.batchEvents
        }
        if isUrgent || isFull { self.wake.signal() }
    }

    /// Writes the buffered events on the caller's thread.
    func flush() {
        self.writing.withLock { _ in
            let batch = self.state.withLock { state in
                defer { state = State() }
                return state
            }
            guard !batch.events.isEmpty || batch.dropped > 0 else { return }
            var writer = LogWriter(isJournal: self.isJournal)
            for event in batch.events { writer.append(event) }
            if batch.dropped > 0 {
                writer.append(
                    LoggedEvent(
                        time: SystemClock.wallTime(), level: .warning,
                        message: "log lines dropped", common: [:],
                        metadata: ["count": .stringConvertible(batch.dropped)]))
            }
            writer.lines.withUnsafeBytes(StandardError.write)
        }
    }

    func stop() {
        self.stopping.store(true, ordering: .relaxed)
        self.wake.signal()
        self.flush()
    }
}

/// Hands events to a `LogSink`.
struct LogLines: LogHandler {
    let label: String
    let sink: LogSink
    var logLevel: Logger.Level
    var metadata: Logger.Metadata = [:]
    var metadataProvider: Logger.MetadataProvider?

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { self.metadata[key] }
        set { self.metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        self.sink.append(
            LoggedEvent(
                time: SystemClock.wallTime(), level: event.level, message: event.message,
                common: self.metadata, metadata: event.metadata))
    }
}

/// Formats events as lines.
private struct LogWriter {
    var lines: [UInt8] = []
    private let isJournal: Bool
    /// The last line's time without its milliseconds: most lines share it.
    private var second: (number: Int64, text: [UInt8]) = (.min, [])
    /// Cached by name. The names come from the source code, so the cache is bounded.
    private var fields: [String: LogField] = [:]

    init(isJournal: Bool) {
        self.isJournal = isJournal
        self.lines.reserveCapacity(64 << 10)
    }

    mutating func append(_ event: LoggedEvent) {
        if self.isJournal { self.lines.append(contentsOf: "<\(event.level.severity)>".utf8) }
        self.lines.append(contentsOf: "{\"time\":\"".utf8)
        self.append(event.time)
        self.lines.append(contentsOf: "\",\"level\":\"".utf8)
        self.lines.append(contentsOf: event.level.rawValue.utf8)
        self.lines.append(contentsOf: "\",\"msg\":".utf8)
        JSONText.append(event.message.description, to: &self.lines)
        for (key, value) in event.common where event.metadata?[key] == nil {
            self.append(key, value)
        }
        if let own = event.metadata { for (key, value) in own { self.append(key, value) } }
        self.lines.append(contentsOf: "}\n".utf8)
    }

    private mutating func append(_ time: WallTime) {
        let second = time.milliseconds / 1000
        if second != self.second.number {
            let text = WallTime(milliseconds: second * 1000).rfc3339
            self.second = (second, Array(text.utf8.dropLast(4)))
        }
        let rest = Int(time.milliseconds % 1000)
        self.lines.append(contentsOf: self.second.text)
        for digit in [rest / 100, rest / 10 % 10, rest % 10] {
            self.lines.append(UInt8(ascii: "0") + UInt8(digit))
        }
        self.lines.append(UInt8(ascii: "Z"))
    }

    private mutating func append(_ key: String, _ value: Logger.Metadata.Value) {
        self.lines.append(UInt8(ascii: ","))
        let field = self.field(key)
        self.lines.append(contentsOf: field.lead)
        self.write(value, of: field)
    }

    private mutating func field(_ name: String) -> LogField {
        if let known = self.fields[name] { return known }
        let field = LogField(name)
        self.fields[name] = field
        return field
    }

    private mutating func write(_ value: Logger.Metadata.Value, of field: LogField) {
        switch value {
        case .string(let text): field.append(text, to: &self.lines)
        case .stringConvertible(let value): field.append(value.description, to: &self.lines)
        case .array(let items):
            self.lines.append(UInt8(ascii: "["))
            for (i, item) in items.enumerated() {
                if i > 0 { self.lines.append(UInt8(ascii: ",")) }
                self.write(item, of: field)
            }
            self.lines.append(UInt8(ascii: "]"))
        case .dictionary(let members):
            self.lines.append(UInt8(ascii: "{"))
            for (i, (name, item)) in members.enumerated() {
                if i > 0 { self.lines.append(UInt8(ascii: ",")) }
                let member = self.field(name)
                self.lines.append(contentsOf: member.lead)
                self.write(item, of: member)
            }
            self.lines.append(UInt8(ascii: "}"))
        }
    }
}

extension Logger.Level {
    /// The syslog severity (RFC 5424 §6.2.1) that journald reads as a line prefix (sd-daemon(3)).
    var severity: Int {
        switch self {
        case .trace, .debug: 7
        case .info: 6
        case .notice: 5
        case .warning: 4
        case .error: 3
        case .critical: 2
        }
    }
}
