// WhyCommand.swift - posthouse why: why mail to a domain waits.

import API
package import ArgumentParser
package import CommandIO

package struct WhyCommand: APICommand {
    package static let configuration = CommandConfiguration(
        commandName: "why", abstract: "Explain why mail to a domain is delayed.")
    @OptionGroup package var server: AdminOptions
    @Argument(help: "A recipient's domain or address, or a provider's name.") var domain: String

    package init() {}

    package func perform(_ api: APISession) throws(CommandFailure) {
        var request = WhyRequest()
        request.domain = self.domain
        try api.callAndShow(API.why, query: request) {
            WhyPage(why: $0, now: api.terminal.now()).text
        }
    }
}

private struct WhyPage {
    let why: WhyDocument
    /// Milliseconds since 1970.
    let now: Int64

    var text: String {
        var lines = [("Provider", "\(self.why.provider)   (\(self.why.found))")]
        lines.append(("Waiting", Self.text(self.why.queue)))
        if self.why.providerQueue != self.why.queue {
            lines.append(("", "whole provider: \(Self.text(self.why.providerQueue))"))
        }
        for (place, cause) in self.why.causes.enumerated() {
            lines.append((place == 0 ? "Causes" : "", self.text(cause)))
        }
        let queue = self.why.queue
        let explained = self.why.causes.reduce(0) { $0 + $1.deliveries }
        if explained > 0, explained < queue.due + queue.leased + queue.deferred + queue.held {
            lines.append(("", "(of the mail for this domain only, or of a sample)"))
        }
        lines += self.why.sources.flatMap { self.lines(of: $0, "Source") }
        lines += self.why.senderDomains.flatMap { self.lines(of: $0, "Sender") }
        if !self.why.silentNodes.isEmpty {
            lines.append(("", "no answer from \(self.why.silentNodes.joined(separator: ", "))"))
        }
        if let until = self.why.suspendedUntil {
            lines.append(("Hosts", "suspended until \(self.time(until))"))
        }
        for (place, heard) in self.why.deferrals.enumerated() {
            lines.append(
                (place == 0 ? "Deferred" : "", "\(heard.count ?? 0) × \(Self.text(heard))"))
        }
        if let next = self.why.nextAttempt { lines.append(("", "next retry \(self.time(next))")) }
        let reasons = self.why.reasons.flatMap { [("Why", $0.sentence), ("Next", $0.remedy)] }
        return Human.fields(width: 9, lines) + self.why.rules.map(\.text).joined() + "\n"
            + Human.fields(width: 9, reasons)
    }

    private static func text(_ waiting: WhyDocument.Waiting) -> String {
        "due \(Human.count(waiting.due))   sending or waiting \(Human.count(waiting.leased))   "
            + "deferred \(Human.count(waiting.deferred))   held \(Human.count(waiting.held))"
    }

    private static func text(_ limit: WhyDocument.Limit) -> String {
        Human.count(limit.used) + (limit.allowed.map { " of \(Human.count($0))" } ?? " (no limit)")
    }

    private static func text(_ heard: WhyDocument.Heard) -> String {
        (heard.replyClass.map { "\($0): " } ?? "") + heard.reply
    }

    private func text(_ cause: WhyDocument.Cause) -> String {
        var text = "\(Human.count(cause.deliveries)) × \(cause.cause)"
        if let first = cause.first { text += "   next \(self.time(first))" }
        if let last = cause.last, last != cause.first { text += "   last \(self.time(last))" }
        return text
    }

    /// The time, and how far it is from now.
    private func time(_ text: String) -> String {
        guard let time = milliseconds(ofRFC3339: text) else { return text }
        let span = Human.span(milliseconds: abs(time - self.now))
        let distance = span == "now" ? span : time > self.now ? "in \(span)" : "\(span) ago"
        return "\(text.prefix(19))Z (\(distance))"
    }

    private func lines(of source: WhyDocument.Source, _ title: String) -> [(String, String)] {
        var state = source.state == "spent" ? "warm-up allowance used" : source.state
        // The limits do not show what restricts single addresses, so the reasons name those.
        let labels = ["source_refused", "source_paused"]
        let isRestricted = self.why.reasons.contains { labels.contains($0.label) }
        if isRestricted, title == "Source", state == "open" {
            state = "open, except as stated below"
        }
        let until = source.until.map { " until \(self.time($0))" } ?? ""
        var rest: [String] = []
        if source.connections.allowed != nil {
            let nodes = source.nodes.map { "\($0.name) \($0.connections) of \($0.share)" }
            rest = [
                "connections \(Self.text(source.connections))"
                    + (nodes.isEmpty ? "" : ":   \(nodes.joined(separator: "   "))"),
                "messages per hour \(Self.text(source.rate))   "
                    + "per connection \(Human.count(source.messagesPerConnection))",
            ]
        } else if let rate = source.rate.allowed {
            rest = ["messages per hour: at most \(Human.count(rate))"]
        }
        if let warmUp = source.warmUp { rest.append("warm-up today \(Self.text(warmUp))") }
        rest += source.replies.map { "\(self.time($0.at ?? "-")) \(Self.text($0))" }
        return [(title, "\(source.source ?? "all addresses together")   \(state)\(until)")]
            + rest.map { ("", $0) }
    }
}

extension WhyCommand: CommandWithExamples {
    package static let examples = [
        CommandExample("Find out why mail to a provider is delayed.", "why gmail.com")
    ]
}
