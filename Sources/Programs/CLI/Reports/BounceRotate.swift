// BounceRotate.swift - posthouse bounce rotate: replaces the secret of tokens.
//
// See       Docs/Guides/Backup.md#the-seal-key.

import API
import ArgumentParser

struct BounceRotate: ConsoleCommand {
    static let configuration = CommandConfiguration(
        commandName: "rotate", abstract: "Replace the secret of tokens, after a backup has leaked.",
        discussion: "Bounces and complaints about earlier mail no longer count.")
    @OptionGroup var server: AdminOptions
    @Flag(help: "Also end the unsubscribe links of all earlier mail.") var links = false
    @Flag(help: "Do not ask.") var yes = false

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let ended = self.links ? "tokens and unsubscribe links" : "tokens"
        if !self.yes {
            let question = "End the \(ended) of all earlier mail? [y/N] "
            guard terminal.isInteractive,
                ["y", "yes"].contains(terminal.ask(question)?.lowercased())
            else {
                throw CommandFailure(
                    .notPermitted, "nothing changed; add --yes to end all earlier \(ended)")
            }
        }
        var request = FeedbackRotation()
        request.includesLinks = self.links
        let answer = try self.server.client(terminal).call(API.rotateFeedbackSecret, body: request)
        self.server.show(answer, terminal) { _ in "earlier \(ended) have ended\n" }
        terminal.tell("Earlier backups have the old secret. Next: posthouse backup save FILE")
    }
}
