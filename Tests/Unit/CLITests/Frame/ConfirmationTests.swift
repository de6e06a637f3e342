// ConfirmationTests.swift - only a person's yes lets a command go on.

import CLI
import CommandIO
import Testing

@Suite("Confirmation") struct ConfirmationTests {
    private static func terminal(typing answer: String?) -> Terminal {
        var terminal = Terminal.system
        terminal.isInteractive = true
        terminal.ask = { question in
            #expect(question == "Delete it? [y/N] ")
            return answer
        }
        return terminal
    }

    @Test(arguments: ["y", "Y", "yes", "YES"])
    func `yes goes on`(answer: String) throws {
        try Self.terminal(typing: answer).confirm("Delete it?")
    }

    @Test(arguments: ["", "n", "ye", "yes no", nil])
    func `any other answer ends the command`(answer: String?) {
        #expect(throws: CommandFailure(.notPermitted, "nothing changed")) {
            try Self.terminal(typing: answer).confirm("Delete it?", hint: "add --yes")
        }
    }

    @Test func `a yes from a pipe does not count, and the script gets the hint`() {
        var terminal = Self.terminal(typing: "yes")
        terminal.isInteractive = false
        #expect(throws: CommandFailure(.notPermitted, "nothing stored; add --yes")) {
            try terminal.confirm("Delete it?", declined: "nothing stored", hint: "add --yes")
        }
    }
}
