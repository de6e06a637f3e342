// RelayReport.swift - what `posthouse check relay` has found, for people and for scripts.

import API
import CommandIO
import MailPolicy
import Primitives
import SMTP
import Settings

struct RelayReport {
    typealias Rule = (kind: String, value: String, place: String?)

    /// What a recipient would be answered.
    struct Answer {
        var recipient: String
        /// The whole line.
        var reply = ""
        var access: AccessDecision?
        /// What lets the client send to it. An alias or a route may still refuse it.
        var admission: Rule?
        /// As admission has completed it; nil if no route is chosen for it.
        var address: String?
        /// What allows it; nil: nothing does.
        var rule: Rule? { self.isAccepted ? self.admission : nil }
        var isAccepted: Bool { self.reply.hasPrefix("250") }
    }

    var principal: Principal
    /// The client's account, unless the settings alone describe it.
    var stored: RelayAccount?
    let settings: Settings
    /// That of the cluster, if it keeps settings.
    var version: UInt64?
    /// These three are for SMTP. `user` may have failed to sign in.
    var listener: Settings.Listener?
    var user: String?
    var hasTLS = false
    /// As it was typed.
    var sender = ""
    /// As the grammar gives it.
    var givenSender = ""
    /// The sender as the next host gets it; nil: it was refused.
    var sentAs: String?
    /// The reply to the sender, or to AUTH if that failed.
    var entry = ""
    var answers: [Answer] = []
    /// What sendmail does to the recipients before the node gets them.
    var localAliases: [RelayTrace.Step] = []

    private var client: IPAddress? { self.principal.caller?.counted }

    /// The names of those that would be asked, in their order.
    private var filters: [String] {
        self.settings.filters.filter { filter in
            if filter.getsOnlyIncoming, self.principal.mayRelay { return false }
            return self.listener.map(filter.serves)
                ?? filter.gets(self.principal.wayIn, hasKey: self.principal.key != nil)
        }.map(\.name)
    }

    private var heading: String {
        let client = self.client.map { "client \($0)" }
        guard let listener = self.listener else {
            let user = self.principal.localUser.map { "local user \(Human.safe($0.name))" }
            return [self.principal.wayIn.rawValue, client, user ?? "no local user"]
                .compactMap { $0 }.joined(separator: ", ")
        }
        return "listener \(listener.address) (\(listener.mode.rawValue)), "
            + "\(client ?? "a client on the internet"), "
            + (self.user.map { "user \(Human.safe($0))" } ?? "no user")
            + (self.hasTLS ? ", TLS" : ", no TLS")
    }

    /// Nothing is said of accounts or filters if the settings have none.
    private var policyLines: String {
        var text = self.settings.accounts.isEmpty ? "" : "no account\n"
        if let account = self.stored?.account ?? self.principal.account {
            let options = account.options
            let isVerified = account.isCustomer || self.principal.keyAccount != nil
            let domains = options.from + (isVerified ? ["its verified domains"] : [])
            let from = domains.isEmpty ? "any domain" : domains.joined(separator: " ")
            text =
                "account \(account.name): from \(from), "
                + (options.rate.map { "rate \($0.text)" } ?? "no rate")
                + ", priority \(options.priority.label)"
            if let stream = options.stream { text += ", stream \(stream.rawValue)" }
            if !options.pool.isEmpty { text += ", pool \(options.pool)" }
            if let pause = self.stored?.document.pause {
                text += "; it is paused, so its \(pause.stream.map { "\($0) " } ?? "")mail is held"
            }
            text += "\n"
        }
        guard !self.settings.filters.isEmpty else { return text }
        let names = self.filters.joined(separator: ", ")
        return text + (names.isEmpty ? "no filter\n" : "filters: \(names)\n")
    }

    func table(_ way: RelayTrace) -> String {
        var text = self.heading + "\n" + self.policyLines
        if let version { text += "settings over the cluster's version \(version)\n" }
        if let sentAs = self.sentAs, !self.isSender(sentAs) {
            text += "sender \(Human.safe(self.sender)) becomes \(Human.safe(sentAs))\n"
        }
        text += "\n"
        var table = TextTable(["RECIPIENT", "TAKEN", "BY", "ANSWER"])
        for answer in self.answers {
            let rule = answer.rule.map { ($0.kind + " " + $0.value) } ?? "-"
            table.rows.append([
                Human.safe(answer.recipient), answer.isAccepted ? "yes" : "no", Human.safe(rule),
                answer.reply,
            ])
        }
        return text + table.text + (way.isPlain ? "" : "\n" + way.table)
    }

    private func isSender(_ address: String) -> Bool {
        self.sender == address || self.sender == "<\(address)>"
    }

    func json(_ way: RelayTrace) -> JSON {
        var answers: [JSON] = []
        for (answer, targets) in zip(self.answers, way.targets) {
            let access: [JSON] = (answer.access?.matches ?? []).map {
                ["do": .text($0.action.rawValue), "list": .text($0.list), "rule": .text($0.place)]
            }
            let words = answer.reply.split(separator: " ", maxSplits: 2)
            let hasEnhanced = words.count > 1 && words[1].contains(".")
            let text = hasEnhanced ? words.dropFirst(2) : words.dropFirst()
            answers.append([
                "recipient": .text(answer.recipient), "accepted": .flag(answer.isAccepted),
                "rule": JSON(answer.rule?.kind),
                "value": JSON(answer.rule?.value),
                "code": .integer(words.first.flatMap { Int64($0) } ?? 0),
                "enhanced": hasEnhanced ? .text(String(words[1])) : .null,
                "text": .text(text.joined(separator: " ")), "place": JSON(answer.rule?.place),
                "access": .list(access),
                "held": JSON(answer.isAccepted ? answer.access?.holdReason : nil),
                "targets": .list(targets),
            ])
        }
        return [
            "schema": "posthouse.check.relay/1",
            "way_in": .text(self.principal.wayIn.rawValue),
            "listener": JSON(self.listener?.address.description),
            "mode": JSON(self.listener?.mode.rawValue), "client": JSON(self.client?.description),
            "local_user": JSON(self.principal.localUser?.name),
            "account": JSON(self.principal.account?.name),
            "filters": self.filters.json,
            "user": JSON(self.user), "tls": .flag(self.hasTLS),
            "sender": .text(self.sender), "sent_as": JSON(self.sentAs),
            "sender_answer": .text(self.entry),
            "recipients": .list(answers), "from": JSON(way.author), "reply_to": JSON(way.replyTo),
            "copies": .list(way.copies), "steps": way.json,
            "settings_version": self.version.map { JSON($0) } ?? .null,
        ]
    }
}
