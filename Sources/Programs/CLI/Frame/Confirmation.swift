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
        let answer = self.ask("\(question) [y/N] ")?.lowercased()
        guard answer == "y" || answer == "yes" else {
            throw CommandFailure(.notPermitted, declined)
        }
    }
}
