// PostfixProviders.swift - `[[provider]]`: pauses between messages, and hidden SMTP extensions.
//
// Standard  postconf(5): default_destination_rate_delay, smtp_discard_ehlo_keywords.

import Settings
import Throttle

struct PostfixProviders {
    private static let builtIn = ProviderDirectory(Settings())

    private let postfix: PostfixImporter
    /// By the key of `[[provider]]` and its value, with a blank between them.
    private var pauses: [String: Duration] = [:]
    /// The pause of the transport that takes all other mail to its MX hosts.
    private var generalSeconds: Int?
    private var hidden: [String] = []

    init(_ postfix: PostfixImporter) { self.postfix = postfix }

    mutating func add(host: String, _ service: PostfixService) {
        self.throttle("mx", service.command == "smtp" ? Syntax.domain(host) : nil, service)
    }

    /// For mail that goes to its MX hosts. Nil: not all mail of one domain.
    mutating func add(domain: String?, _ service: PostfixService) {
        self.throttle("domains", domain.flatMap { $0 == "*" ? $0 : Syntax.domain($0) }, service)
        let name = "smtp_discard_ehlo_keywords"
        let line = service.parameters[name]
        self.hidden = self.postfix.main[name].extensions.filter { $0 != "AUTH" }
        if line.extensions != self.postfix.main[name].extensions {
            self.postfix.notes.add(.omitted, line, "set hide_extensions in a [[provider]]")
        }
    }

    private mutating func throttle(_ key: String, _ name: String?, _ service: PostfixService) {
        let line = self.parameter("destination_rate_delay", of: service)
        guard let seconds = self.postfix.number(line.subject, 0...86_400, unit: "s"), seconds > 0
        else { return }
        // With one recipient at a time, Postfix pauses for each recipient and not for each host.
        guard let name, self.parameter("destination_recipient_limit", of: service).text != "1"
        else {
            return self.postfix.notes.add(
                .omitted, line,
                "some mail may leave faster; give its domains a [[provider]] with a rate"
            )
        }
        guard name != "*" else {
            self.generalSeconds = seconds
            return self.postfix.notes.add(
                .changed, line,
                "this rate applies to each provider or SMTP host that has no maximum of its own; "
                    + "all domains of a provider share it")
        }
        var pause = max(Duration.seconds(seconds), self.pauses["\(key) \(name)"] ?? .zero)
        // The new table takes the host out of a built-in provider, whose limit must still apply.
        if let rate = Self.builtIn.provider(ofRouteHost: name, domain: "")?.rate?.start {
            pause = max(pause, rate.per / rate.count)
        }
        self.pauses["\(key) \(name)"] = pause
    }

    /// The queue manager reads it, so only main.cf counts.
    private func parameter(_ ending: String, of service: PostfixService) -> PostfixLine {
        let own = self.postfix.main["\(service.name)_\(ending)"]
        return own.number > 0 ? own : self.postfix.main["default_\(ending)"]
    }

    var tables: [PrintedTable] {
        var tables: [PrintedTable] = []
        for (member, pause) in self.pauses.sorted(by: { $0.key < $1.key }) {
            let words = member.split(separator: " ").map(String.init)
            var table = PrintedTable("[[provider]]")
            table.set("name", "paced-\(tables.count + 1)")
            table.set(words[0], [words[1]])
            table.lines.append("connections = 1")
            table.set("rate", "1/\(pause.components.seconds)s")
            tables.append(table)
        }
        guard !self.hidden.isEmpty || self.generalSeconds != nil else { return tables }
        var all = PrintedTable("[[provider]]")
        all.set("name", "*")
        if let seconds = self.generalSeconds { all.set("rate", "1/\(seconds)s") }
        if !self.hidden.isEmpty { all.set("hide_extensions", self.hidden) }
        return tables + [all]
    }
}

extension PostfixLine {
    /// The EHLO keywords in this line that Posthouse offers or uses.
    var extensions: [String] {
        self.words.map { $0.uppercased() }.filter { Settings.hideableExtensions.contains($0) }
    }
}
