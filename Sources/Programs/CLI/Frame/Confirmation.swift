// Confirmation.swift - asks before a command does what cannot be undone.
//
// Never     takes an answer from a pipe or a file: a script agrees with an option such as `--yes`.

package import CommandIO

extension Terminal {
    /// Returns if a person answers y or yes. Otherwise the command ends with exit code 77.
    ///
    /// - Parameters:
    ///   - declined: the message that the command then ends with.
    ///   - hint: is added to that message if nobody can be asked.
    package func confirm(
        _ question: String, declined: String = "nothing changed", hint: String? = nil
    ) throws(CommandFailure) {
        guard self.isInteractive else {
            throw CommandFailure(.notPermitted, hint.map { "\(declined); \($0)" } ?? declined)
        }
        guard self.agrees(question) else { throw CommandFailure(.notPermitted, declined) }
    }

    /// Asks, and returns whether the answer is y or yes.
    func agrees(_ question: String) -> Bool {
        ["y", "yes"].contains(self.ask("\(question) [y/N] ")?.lowercased())
    }
}
