// RelayTrace.swift - a message's whole way, rule by rule, for `posthouse check relay`.
//
// Takes     the answers of a trial. The message's From is taken to be its sender.
// Gives     rewrites, aliases, copies, routes and keys, from the functions that the node uses.

import API
import CLI
import CommandIO
import DKIM
import MailPolicy
import NodeAPI
import Primitives
import SMTP
import Settings

struct RelayTrace {
    /// One thing that happens to an address.
    struct Step {
        let address: String
        let kind: String
        let result: String
        /// File and line of each rule that causes it.
        var rules: [String] = []
    }

    private(set) var steps: [Step] = []
    /// For each of the report's answers, the JSON of its targets.
    private(set) var targets: [[JSON]] = []
    private(set) var copies: [JSON] = []
    /// The From that the message leaves with.
    private(set) var author: String?
    private(set) var replyTo: String?
    private(set) var gaps: [String] = []
    /// No rule but those of admission has a say, and no key signs.
    var isPlain: Bool {
        self.steps.allSatisfy { $0.rules.isEmpty || ["admit", "account"].contains($0.kind) }
    }

    private let report: RelayReport
    private let policy: AdmissionPolicy
    private let client: RouteClient
    /// Nil for mail that is never signed.
    private var keys: RelayKeys?

    init(
        _ report: RelayReport, _ policy: AdmissionPolicy, _ client: RouteClient, node: AdminClient?
    ) {
        self.client = client
        (self.report, self.policy) = (report, policy)
        self.steps = report.localAliases
        self.addSender()
        if let author, report.principal.mayRelay {
            let domain = String(Recipient(address: author).domain)
            // An own account falls back to the operator's keys.
            let signs = report.stored.map {
                !$0.document.options.isOwn || $0.claim(of: domain[...])?.isVerified == true
            }
            self.keys = RelayKeys(
                report.settings, for: domain, node: node,
                account: signs == true ? report.stored : nil)
            self.gaps = self.keys?.gaps ?? []
        }
        for answer in report.answers { self.targets.append(self.add(answer)) }
        let accepted = report.answers.filter(\.isAccepted).compactMap(\.address)
        guard let sender = report.sentAs, !accepted.isEmpty, let rewriting = policy.recipients
        else { return }
        for (text, place) in rewriting.copies(sender: sender, recipients: accepted) {
            self.note("message", "copy", text, [place])
            let targets = self.addTargets(of: self.queued(text), isStranger: false)
            self.copies.append(
                ["address": .text(text), "rule": .text(place), "targets": .list(targets)])
        }
    }

    private mutating func note(
        _ address: String, _ kind: String, _ result: String, _ rules: [String]
    ) {
        self.steps.append(Step(address: address, kind: kind, result: result, rules: rules))
    }

    private mutating func addSender() {
        let (settings, principal) = (self.report.settings, self.report.principal)
        if let index = settings.accounts.firstIndex(where: { $0.name == principal.account?.name }) {
            let place = settings.origins["account[\(index)]"]
            self.note("client", "account", settings.accounts[index].name, place.asArray)
        }
        guard self.report.sentAs != nil else { return }
        let given = self.report.givenSender
        guard principal.mayRelay else {
            self.author = given.nilIfEmpty
            return
        }
        let rules = RewriteRules(settings.rewrites, for: principal)
        let written = given.isEmpty ? "MAILER-DAEMON" : given
        let complete = self.policy.routes.local.sender(written)
        if !given.isEmpty,
            let (address, rule) = rules.apply(written: written, complete: complete, in: .envelope)
        {
            self.note("sender", "rewrite", address, [rule.place])
        }
        self.author = complete
        guard let (address, rule) = rules.apply(written: written, complete: complete, in: .from)
        else { return }
        self.author = address
        self.note("From", "rewrite", address, [rule.place])
        self.replyTo = self.policy.rewriting(for: principal).author(for: given)?.replyTo
        if let replyTo { self.note("Reply-To", "add", replyTo, [rule.place]) }
    }

    private mutating func add(_ answer: RelayReport.Answer) -> [JSON] {
        for match in answer.access?.matches ?? [] {
            let list = match.list.isEmpty ? "" : " (list \(match.list))"
            self.note(answer.recipient, "access", match.action.rawValue + list, [match.place])
        }
        guard let admission = answer.admission else { return [] }
        self.note(
            answer.recipient, "admit", "\(admission.kind) \(admission.value)",
            admission.place.asArray)
        guard let address = answer.address else { return [] }
        let isStranger = !self.report.principal.mayRelay && admission.kind != "postmaster"
        return self.addTargets(of: address, isStranger: isStranger)
    }

    private func queued(_ text: String) -> String {
        // If a rule has made no address, the operator should see what it has made.
        (try? self.policy.recipients?.queued(text)) ?? text
    }

    private mutating func addTargets(of address: String, isStranger: Bool) -> [JSON] {
        guard let table = self.policy.recipients?.aliases, let expansion = table.expand(address)
        else { return [self.addRoute(of: address, aliases: [])] }
        let places = { (rules: [Int]) in rules.map { table.rules[$0].place } }
        if let fault = expansion.fault {
            var result = fault == .tooMany ? "too many targets" : "a loop"
            if case .table(let name) = fault { result = "the lookup in \(name) fails" }
            self.note(address, "alias", result, places(Array(expansion.applied.prefix(10))))
            return []
        }
        for rule in expansion.discarding { self.note(address, "alias", "discard", places([rule])) }
        let isRefused = isStranger && expansion.targets.contains(where: \.isForbiddenToStrangers)
        return expansion.targets.compactMap { target in
            let queued = self.queued(target.address)
            let warning = isRefused && target.isForbiddenToStrangers ? " is outside" : ""
            self.note(address, "alias", queued + warning, places(target.rules))
            if isStranger, !isRefused, target.isOutside { self.addForwarding(to: queued, target) }
            return isRefused ? nil : self.addRoute(of: queued, aliases: places(target.rules))
        }
    }

    private mutating func addForwarding(to address: String, _ target: AliasExpansion.Target) {
        guard let domain = self.policy.forwarding?.returnDomain, self.report.sentAs != "" else {
            return
        }
        self.note(address, "return", "TOKEN@\(domain), unless it is spam", [])
        if target.rewritesFrom {
            self.note(address, "from", "forwarded@\(domain), if DMARC requires it", [])
        }
    }

    private mutating func addRoute(of given: String, aliases: [String]) -> JSON {
        let (settings, recipient) = (self.report.settings, Recipient(address: given))
        var address = given
        if recipient.domain.isEmpty {
            let stated = settings.delivery.postmaster
            address = stated.isEmpty ? "postmaster@\(settings.node.hostname)" : stated
            self.note(given, "postmaster", address, [])
        }
        var client = self.client
        if self.policy.routes.awaitsProvider(for: recipient, from: client) {
            let places = settings.routes.filter { !$0.selection.providers.isEmpty }.map(\.place)
            self.note(address, "provider", "assumed to have no route; see --provider", places)
            client.provider = ""
        }
        let route = self.policy.routes.route(for: recipient, from: client)
        self.note(address, "route", route?.viaText ?? "mx", route.map { [$0.place] } ?? [])
        if let route { self.addOptions(of: route, for: address) }
        let choice = self.addKeys(for: address, on: route)
        let fallbacks = route?.fallbacks ?? []
        for fallback in fallbacks {
            self.note(address, "fallback", fallback.viaText, [fallback.place])
            self.addOptions(of: fallback, for: address)
            _ = self.addKeys(for: address, on: fallback)
        }
        return [
            "address": .text(address), "aliases": aliases.json,
            "via": .text(route?.viaText ?? "mx"), "route": JSON(route?.place),
            "user": JSON(route?.user.nilIfEmpty),
            "fallbacks": fallbacks.map(\.viaText).json,
            "keys": (choice?.keys ?? []).map(\.name.description).json,
            "unsigned": JSON(choice?.reason?.rawValue),
        ]
    }

    private mutating func addOptions(of host: Settings.Route, for address: String) {
        let place = [host.place]
        if let weight = host.weight { self.note(address, "weight", "\(weight)", place) }
        if let pool = host.pool { self.note(address, "pool", pool, place) }
        if let expire = host.expire { self.note(address, "expire", Quantity.print(expire), place) }
        for field in host.signing.addedFields { self.note(address, "add", field.line, place) }
    }

    /// Nil if the mail does not leave over a connection.
    private mutating func addKeys(for address: String, on route: Settings.Route?) -> KeyChoice? {
        guard route?.connects != false else { return nil }
        var choice = KeyChoice(reason: .stranger)
        var origins: [String] = []
        if let keys, let author {
            let author = Author(domain: String(Recipient(address: author).domain))
            choice = keys.choose(for: author).following(route?.signing ?? .init(), for: author)
            origins = choice.reason == .route ? [route?.place ?? ""] : choice.keys.map(keys.origin)
        }
        self.note(address, "sign", Self.words(for: choice), origins)
        if route?.isDirect != false { self.addReturnAddress(for: address) }
        return choice
    }

    private static func words(for choice: KeyChoice) -> String {
        guard choice.keys.isEmpty else { return choice.text }
        if choice.reason == .route { return "unsigned: the route has sign = false" }
        if choice.reason == .stranger { return "unsigned: the client may not relay" }
        return "unsigned: \(choice.text)"
    }

    /// Delivery decides about DMARC, with the signatures that the message then has.
    private mutating func addReturnAddress(for address: String) {
        let settings = self.report.settings
        let account = self.report.stored?.account ?? self.report.principal.account
        let replaces = account?.options.replacesSender
        guard settings.feedback.isOn, let keys, self.report.sentAs != "", replaces != false
        else { return }
        let domain = keys.returnDomain ?? settings.feedback.domain
        self.note(
            address, "return", "TOKEN@\(domain), if DMARC passes with it",
            settings.origins["feedback.domain"].asArray)
    }

    var table: String {
        var table = TextTable(["FOR", "STEP", "RESULT", "RULE"])
        table.rows = self.steps.map { step in
            let rules = step.rules.isEmpty ? "-" : step.rules.joined(separator: ", ")
            return [step.address, step.kind, step.result, rules].safeToPrint
        }
        return table.text
    }

    var json: JSON {
        .list(
            self.steps.map { step in
                [
                    "for": .text(step.address), "step": .text(step.kind),
                    "result": .text(step.result), "rules": step.rules.json,
                ]
            })
    }
}
