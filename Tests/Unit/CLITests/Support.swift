import CommandIO
import Foundation
import NodeCommands
import Synchronization
import Testing

/// What a command has written, and how it ended.
struct Outcome: Equatable {
    var status: Int32
    var out: String
    var messages: [String]
    /// On the screen, such as a progress bar.
    var drawn = ""
}

/// What the terminal's clock says.
enum TestTime {
    case fixed, real
    case later(days: Int)
}

/// Runs a command as from a script, or at a terminal that answers with `typed`.
func run(
    _ arguments: String..., input: String = "", typed: [String]? = nil,
    environment: [String: String] = ["USER": "jo"], now: TestTime = .fixed
) -> Outcome {
    runAll(arguments, input: input, typed: typed, environment: environment, now: now)
}

/// - Parameter bytes: standard input where it is no text in UTF-8.
func runAll(
    _ arguments: [String], input: String = "", bytes: [UInt8]? = nil, typed: [String]? = nil,
    environment: [String: String] = ["USER": "jo"], now: TestTime = .fixed
) -> Outcome {
    let out = Mutex<[UInt8]>([])
    let messages = Mutex<[String]>([])
    let answers = Mutex(typed ?? input.split(separator: "\n").map(String.init))
    let next: @Sendable (String) -> String? = { _ in
        answers.withLock { $0.isEmpty ? nil : $0.removeFirst() }
    }
    let unread = Mutex((bytes ?? Array(input.utf8))[...])
    let drawn = Mutex("")
    var terminal = Terminal(
        writeBytes: { bytes in out.withLock { $0 += bytes } },
        tell: { line in messages.withLock { $0.append(line) } },
        isInteractive: typed != nil, ask: next, askSecret: next,
        readInput: { limit in
            let bytes = bytes ?? Array(input.utf8)
            return bytes.count > limit ? nil : bytes
        },
        environment: { environment[$0] },
        now: {
            switch now {
            case .fixed: 1_788_510_930_000  // 2026-09-04T08:35:30Z
            case .real: Int64(Date().timeIntervalSince1970 * 1000)
            case .later(let days):
                Int64(Date().timeIntervalSince1970 * 1000) + Int64(days) * 86_400_000
            }
        })
    // An odd size, so that pieces end within characters and line ends.
    terminal.readAvailable = {
        unread.withLock { rest in
            defer { rest = rest.dropFirst(4099) }
            return Array(rest.prefix(4099))
        }
    }
    if typed != nil { terminal.draw = { text in drawn.withLock { $0 += text } } }
    let status = CommandTree.run(arguments, terminal: terminal)
    return Outcome(
        status: status, out: out.withLock { String(decoding: $0, as: UTF8.self) },
        messages: messages.withLock { $0 }, drawn: drawn.withLock { $0 })
}

/// A directory that is gone with the value.
final class Folder {
    let path: String
    init() {
        self.path =
            FileManager.default.temporaryDirectory
            .appendingPathComponent("posthouse-\(UUID().uuidString)").path
        do {
            try FileManager.default.createDirectory(
                atPath: self.path, withIntermediateDirectories: false)
        } catch {
            Issue.record("no folder for a test: \(error)")
        }
    }
    // What is left in the folder for temporary files is no fault of a command.
    deinit { try? FileManager.default.removeItem(atPath: self.path) }

    func write(_ name: String, _ text: String) -> String {
        self.write(name, bytes: Array(text.utf8))
    }
    func write(_ name: String, bytes: [UInt8]) -> String {
        let path = "\(self.path)/\(name)"
        if !FileManager.default.createFile(atPath: path, contents: Data(bytes)) {
            Issue.record("cannot write \(path)")
        }
        return path
    }
    func read(_ name: String) -> String? {
        FileManager.default.contents(atPath: "\(self.path)/\(name)")
            .map { String(decoding: $0, as: UTF8.self) }
    }
}
