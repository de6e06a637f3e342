// TranscribeCommand.swift - posthouse queue transcribe, and queue rule transcripts.

import API
import ArgumentParser
import CommandIO
import Primitives

struct QueueTranscribe: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "transcribe",
        abstract: "Record the incoming and outgoing SMTP sessions of selected mail.")

    @OptionGroup var server: AdminOptions
    @OptionGroup var filter: FilterOptions
    @Option(name: .customLong("for"), help: "How long to record, such as 30m.")
    var time: DurationArgument
    @Flag(
        name: .shortAndLong, help: "Print the transcripts from all nodes until the recording ends.")
    var follow = false
    @Flag(help: "Show the rule without creating it.")
    var dryRun = false
    @Flag(help: "Has no effect, because this command never asks for confirmation.")
    var yes = false
    @Option(help: "The reason, shown with the rule.")
    var reason: String?

    func validate() throws {
        if self.filter.request == FilterRequest() {
            throw ValidationError("give a filter, or --all for all messages")
        }
    }

    func perform(_ api: APISession) throws(CommandFailure) {
        var request = TranscribeRequest()
        request.filter = self.filter.request
        request.forMilliseconds = self.time.duration.inMilliseconds
        request.isDryRun = self.dryRun
        request.reason = self.reason
        let answer = try api.client.call(API.transcribe, body: request)
        guard self.follow, let rule = answer.value.rules.first, let id = rule.id else {
            api.show(answer) { $0.rules.map(\.text).joined() }
            return
        }
        api.terminal.tell(String(rule.text.dropLast()))
        var reader = TranscriptReader(api)
        try reader.print(ofRule: id, follows: true)
    }
}

struct RuleTranscripts: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "transcripts", abstract: "Print what `queue transcribe` has recorded.")

    @OptionGroup var server: AdminOptions
    @Argument(help: "The number of the rule, which may already have expired.") var id: String
    @Flag(name: .shortAndLong, help: "Print new transcripts until the rule expires.")
    var follow = false

    func perform(_ api: APISession) throws(CommandFailure) {
        var reader = TranscriptReader(api)
        try reader.print(ofRule: self.id, follows: self.follow)
    }
}
