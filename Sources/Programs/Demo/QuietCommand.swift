// QuietCommand.swift - runs one of the product's commands in this process, and keeps its output.

import CommandIO
import NodeCommands
import Synchronization

private final class CapturedOutput: Sendable {
    private let bytes = Mutex<[UInt8]>([])

    func add(_ more: some Sequence<UInt8>) { self.bytes.withLock { $0 += more } }

    var text: String { self.bytes.withLock { String(decoding: $0, as: UTF8.self) } }
}

extension Terminal {
    /// The user's variables and logins are for other clusters, so the command sees none.
    ///
    /// - Returns: its standard output.
    @discardableResult
    func runQuietly(_ arguments: [String]) throws(CommandFailure) -> String {
        let (output, messages) = (CapturedOutput(), CapturedOutput())
        var quiet = self
        quiet.writeBytes = { output.add($0) }
        quiet.tell = { messages.add(($0 + "\n").utf8) }
        (quiet.draw, quiet.isInteractive, quiet.environment) = (nil, false, { _ in nil })
        let status = CommandTree.run(arguments, terminal: quiet)
        guard status == 0 else {
            throw CommandFailure(
                ExitStatus(rawValue: status) ?? .internalFault, String(messages.text.dropLast()))
        }
        return output.text
    }
}
