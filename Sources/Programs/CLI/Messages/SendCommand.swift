// SendCommand.swift - posthouse send: a message from standard input into the queue.

import API
package import ArgumentParser
package import CommandIO
import Glibc
import Primitives
import Sendmail

package struct SendCommand: APICommand {
    package static let configuration = CommandConfiguration(
        commandName: "send", abstract: "Send a message from standard input.",
        discussion: "Prints the queue id when the message is safely stored.")

    @OptionGroup package var server: AdminOptions
    @Option(
        name: [.customShort("f"), .customLong("from")],
        help: "The sender's address. Defaults to your login name.")
    var from: String?
    @Argument(help: "The recipients' addresses.") var recipients: [String]
    package init() {}

    package func perform(_ api: APISession) throws(CommandFailure) {
        let client = try api.client
        guard let input = api.terminal.readInput(NormalizedMessage.bytesMax) else {
            throw CommandFailure(
                .inputOutput, "standard input cannot be read, or has more than 1 GiB")
        }
        // Services and containers often set neither variable.
        let sender =
            self.from ?? api.terminal.environment("USER") ?? api.terminal.environment("LOGNAME")
            ?? getpwuid(getuid()).map { String(cString: $0.pointee.pw_name) }
        var envelope = SendRequest()
        envelope.from = sender == "<>" ? "" : sender ?? "root"
        envelope.to = self.recipients
        let message = try NormalizedMessage(input, addresses: self.recipients + [sender ?? ""])
        if let doubt = message.doubt { api.terminal.tell("posthouse: warning: \(doubt)") }
        let body = envelope.json.bytes + [10] + message.bytes
        let answer = try client.upload(API.sendFromCommand, body)
        guard let id = answer.value.id else {
            throw CommandFailure(.internalFault, "the node's answer names no id")
        }
        api.show(answer) { _ in Human.safe(id) + "\n" }
    }
}

extension SendCommand: CommandWithExamples {
    package static let examples = [
        CommandExample(
            "Send a file as a message.", "send --from app@example.com ann@example.org < mail.eml")
    ]
}
