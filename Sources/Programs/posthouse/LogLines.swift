// LogLines.swift - the log back end: one JSON object per line, on standard error.
//
// Takes     swift-log events from any thread.
// Gives     {"time":…,"level":…,"msg":…, then the metadata}; lines are whole, never interleaved.
//           Under journald each line has a severity prefix, which journald strips: `<4>{…}`.
// Threads   the caller formats its line into a buffer; a dedicated thread writes the buffer.
// Limits    written every 200 ms or 1,000 events, a warning or worse at once.

import Logging
import NIOPosix
import Networking
import NodeAPI
import Primitives
import Synchronization

/// Buffers lines. A dedicated thread writes them in batches, so a stalled reader never blocks an
/// event loop.
final class LogSink: Sendable {
    /// This many buffered events trigger an immediate write.
    private static let batchEvents = 1000
    /// Buffer limit for a stalled reader. Further events are dropped and counted.
    private static let eventsMax = 20_000
    /// A buffer up to this size is used again.
    private static let keptBytesMax = 1 << 20
    private static let interval = Duration.milliseconds(200)

    private struct State {
        var writer = LogWriter(isJournal: StandardError.isJournal)
        var count = 0
        var dropped = 0
    }
    private let state = Mutex(State())
    /// Held while writing, so that two batches do not overtake each other.
    private let writing = Mutex<[UInt8]>([])
    private let stopping = Atomic<Bool>(false)
    private let thread = NIOThreadPool(numberOfThreads: 1)
    private let wake = Wake()

    func start() {
        self.thread.start()
        self.thread.submit { _ in
            while !self.stopping.load(ordering: .relaxed) {
                self.wake.wait(atMost: Self.interval)
                self.flush()
            }
        }
    }

    /// - Parameter fill: adds the line's fields.
    fileprivate func append(
        _ level: Logger.Level, _ message: String, _ fill: (inout LogWriter) -> Void
    ) {
        let isFull = self.state.withLock { state in
            guard state.count < Self.eventsMax else {
                state.dropped += 1
                return false
            }
            state.writer.line(level, message, fill)
            state.count += 1
            return state.count == Self.batchEvents
        }
        if level >= .warning || isFull { self.wake.signal() }
    }

    /// Writes the buffered lines on the caller's thread.
    func flush() {
        self.writing.withLock { lines in
            self.state.withLock { state in
                if state.dropped > 0 {
                    let count = Logger.MetadataValue.stringConvertible(state.dropped)
                    state.writer.line(.warning, "log lines dropped") { $0.append("count", count) }
                }
                (state.count, state.dropped) = (0, 0)
                swap(&lines, &state.writer.lines)
            }
            lines.withUnsafeBytes(StandardError.write)
            lines.removeAll(keepingCapacity: lines.capacity <= Self.keptBytesMax)
        }
    }

    func stop() {
        self.stopping.store(true, ordering: .relaxed)
        self.wake.signal()
        self.flush()
    }
}

/// Hands events to a `LogSink`.
struct LogLines: FieldLogHandler {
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
        let all = event.metadata.map { self.metadata.merging($0) { $1 } } ?? self.metadata
        self.sink.append(event.level, event.message.description) { writer in
            for (key, value) in all { writer.append(key, value) }
        }
    }

    func info(_ message: String, _ fill: (inout LogFields) -> Void) {
        self.sink.append(.info, message) { writer in
            for (key, value) in self.metadata { writer.append(key, value) }
            var fields = LogFields()
            swap(&fields.json, &writer.lines)
            fill(&fields)
            swap(&fields.json, &writer.lines)
        }
    }
}

/// Formats events as lines.
private struct LogWriter {
    var lines: [UInt8] = []
    private let isJournal: Bool
    /// This is the start of the last line, up to the milliseconds. Most lines share it.
    private var second: (number: Int64, text: [UInt8]) = (.min, [])
    /// Cached by name. The names come from the source code, so the cache is bounded.
    private var fields: [String: LogField] = [:]

    init(isJournal: Bool) {
        self.isJournal = isJournal
        self.lines.reserveCapacity(64 << 10)
    }

    mutating func line(
        _ level: Logger.Level, _ message: String, _ fill: (inout LogWriter) -> Void
    ) {
        if self.isJournal { self.lines.append(contentsOf: "<\(level.severity)>".utf8) }
        self.begin(at: SystemClock.wallTime())
        self.lines.append(contentsOf: "Z\",\"level\":\"".utf8)
        self.lines.append(contentsOf: level.rawValue.utf8)
        self.lines.append(contentsOf: "\",\"msg\":".utf8)
        JSONText.append(message, to: &self.lines)
        fill(&self)
        self.lines.append(contentsOf: "}\n".utf8)
    }

    private mutating func begin(at time: WallTime) {
        let second = time.milliseconds / 1000
        if second != self.second.number {
            let text = WallTime(milliseconds: second * 1000).rfc3339
            self.second = (second, Array("{\"time\":\"\(text)".utf8.dropLast(4)))
        }
        let rest = Int(time.milliseconds % 1000)
        self.lines.append(contentsOf: self.second.text)
        self.lines.append(UInt8(ascii: "0") + UInt8(rest / 100))
        self.lines.append(UInt8(ascii: "0") + UInt8(rest / 10 % 10))
        self.lines.append(UInt8(ascii: "0") + UInt8(rest % 10))
    }

    mutating func append(_ key: String, _ value: Logger.Metadata.Value) {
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
