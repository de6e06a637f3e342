// SendmailOptions.swift - the traditional command line of sendmail.
//
// Read by hand, because ArgumentParser cannot express `-tifroot` or `-oem`. As with GNU getopt,
// options may follow recipients.

package import CommandIO
import SMTP

package struct SendmailOptions {
    package enum Mode {
        case send, smtp, listQueue, retryQueue, checkAliases, showRecipients
    }

    private static let modes: [String: Mode] = [
        "m": .send, "s": .smtp, "p": .listQueue, "i": .checkAliases, "v": .showRecipients,
    ]
    private static let lettersWithValue = "ABCFLNORVXbefhopr"
    /// They tune other mail servers, and programs pass them out of habit.
    private static let ignoredLetters = "ABCGLOUXehmop"

    package private(set) var mode = Mode.send
    private(set) var sender: String?
    private(set) var fullName: String?
    private(set) var recipients: [String] = []
    private(set) var readsRecipientsFromHeader = false
    private(set) var endsAtDot = true
    private(set) var usesAliases = true
    private(set) var isVerbose = false
    private(set) var notify = Notify.default
    private(set) var ret: DSNReturn?
    private(set) var envid: String?

    package init(_ arguments: [String]) throws(CommandFailure) {
        var rest = arguments[...]
        while let argument = rest.popFirst(), argument != "--" {
            guard argument.hasPrefix("-") else {
                self.recipients.append(argument)
                continue
            }
            var letters = argument.dropFirst()
            if letters.isEmpty || letters.first == "-" { throw Self.unsupported(argument) }
            while let letter = letters.popFirst() {
                guard Self.lettersWithValue.contains(letter) else {
                    // `-q15m` and `-qRexample.org` must not be read as several options.
                    if letter == "q", !letters.isEmpty { throw Self.unsupported(argument) }
                    try self.set(letter, "")
                    continue
                }
                guard let value = letters.isEmpty ? rest.popFirst() : String(letters) else {
                    throw CommandFailure(.usage, "-\(letter) needs a value")
                }
                try self.set(letter, value)
                break
            }
        }
        self.recipients += rest
    }

    private mutating func set(_ letter: Character, _ value: String) throws(CommandFailure) {
        switch (letter, value) {
        case ("t", _): self.readsRecipientsFromHeader = true
        case ("i", _), ("o", "i"), ("o", "itrue"): self.endsAtDot = false
        case ("O", _) where ["ignoredots", "ignoredots=true"].contains(value.lowercased()):
            self.endsAtDot = false
        case ("f", _), ("r", _): self.sender = value
        case ("F", _): self.fullName = value
        case ("n", _): self.usesAliases = false
        case ("v", _): self.isVerbose = true
        case ("q", _): self.mode = .retryQueue
        case ("I", _): self.mode = .checkAliases
        case ("b", _):
            guard let mode = Self.modes[value] else { throw Self.unsupported("-b\(value)") }
            self.mode = mode
        case ("N", _):
            let list = value.split { $0 == "," || $0 == " " }.joined(separator: ",")
            guard case .recipient(let to) = Self.parse("RCPT TO:<postmaster> NOTIFY=\(list)") else {
                throw CommandFailure(.usage, "-N takes never, or a list of success,failure,delay")
            }
            self.notify = to.notify
        case ("R", _):
            self.ret = ["full": .full, "hdrs": .headers][value.lowercased()]
            if self.ret == nil { throw CommandFailure(.usage, "-R takes full or hdrs") }
        case ("V", _):
            guard case .mail(let mail) = Self.parse("MAIL FROM:<> ENVID=\(Xtext.encode(value))"),
                mail.envid != nil
            else { throw CommandFailure(.usage, "-V takes 1 to 100 printable characters") }
            self.envid = mail.envid
        case _:
            guard Self.ignoredLetters.contains(letter) else { throw Self.unsupported("-\(letter)") }
        }
    }

    private static func parse(_ line: String) -> ServerCommand {
        Array(line.utf8).withUnsafeBytes(CommandParser.parse)
    }

    private static func unsupported(_ option: String) -> CommandFailure {
        CommandFailure(.usage, "\(Human.safe(option)) is not supported; see sendmail --help")
    }
}
