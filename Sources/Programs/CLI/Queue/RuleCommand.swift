// RuleCommand.swift - posthouse queue rule: the verbs that stand for future mail.

import API
import ArgumentParser
import CommandIO

struct RuleCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rule",
        abstract: "List or cancel moves, rate limits, and rules created with --for.",
        subcommands: [RuleList.self, RuleCancel.self, RuleTranscripts.self])
}

struct RuleList: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List the active rules.")
    @OptionGroup var server: AdminOptions

    func perform(_ api: APISession) throws(CommandFailure) {
        let answer = try api.callAndShow(API.listRules) { $0.rules.map(\.text).joined() }
        if answer.rules.isEmpty, api.output == .table {
            api.terminal.tell("no rule is active")
        }
    }
}

struct RuleCancel: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "cancel",
        abstract: "Cancel a rule. Mail that the rule has held is not released.")
    @OptionGroup var server: AdminOptions
    @Argument(help: "The rule's number, as shown by `queue rule list`.") var id: String

    func perform(_ api: APISession) throws(CommandFailure) {
        var request = CancelRuleRequest()
        request.id = self.id
        try api.callAndShow(API.cancelRule, body: request) { answer in
            answer.rules.map { rule in
                guard rule.steering.words == nil else {
                    return "rule \(Human.safe(self.id)) has ended; its mail is delivered as usual\n"
                }
                return "rule \(Human.safe(self.id)) has ended; it \(rule.caught)\n"
                    + (rule.release.map { "to deliver held mail, run \(Human.safe($0))\n" } ?? "")
            }.joined()
        }
    }
}

extension RuleDocument {
    fileprivate var caught: String {
        if self.action == "transcribe" { return "recorded SMTP dialogues" }
        return "caught \(Human.count(self.messages)) new \(Human.plural(self.messages, "message"))"
    }

    /// Lines in the layout of `cluster status`.
    var text: String {
        let (verb, left) = (
            Human.safe(self.action), Human.span(milliseconds: max(1000, self.leftMilliseconds))
        )
        let target = self.steering.words.map { " \(Human.safe($0))" } ?? ""
        let what = "\(verb) \(Human.safe(self.options))\(target)"
        let isQueuedOnly = self.isQueuedOnly == true
        guard let id else {
            return "Rule     not set: \(what) for \(isQueuedOnly ? "queued mail" : left)\n"
        }
        let end = isQueuedOnly ? "when its mail has left" : "in \(left)   \(self.caught)"
        var text = "Rule     \(Human.safe(id)): \(what)   ends \(end)\n"
        if let deliveries {
            let noun = Human.plural(deliveries, "delivery", "deliveries")
            text += "         applies to \(Human.count(deliveries)) queued \(noun)\n"
        }
        text += "         set by \(self.by.isEmpty ? "an operator" : Human.safe(self.by))"
        text += self.reason.isEmpty ? "\n" : ": \(Human.safe(self.reason))\n"
        if self.action == "transcribe" {
            text += "         to read them: posthouse queue rule transcripts \(Human.safe(id))\n"
        }
        if let cancel { text += "         to cancel the rule: \(Human.safe(cancel))\n" }
        if let release { text += "         held mail then still needs: \(Human.safe(release))\n" }
        return text
    }
}
