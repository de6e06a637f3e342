// SelectorOptions.swift - the options that select mail, in the queue and in the history.

import API
import ArgumentParser
import CommandIO
import Primitives
import QueueModel
import Settings

struct SizeArgument: ExpressibleByArgument {
    var bytes: Int

    init?(argument: String) {
        guard let bytes = Int(argument) ?? Quantity.bytes(argument), bytes >= 0 else { return nil }
        self.bytes = bytes
    }
}

extension ArgumentHelp {
    fileprivate static func of(_ condition: MailCondition) -> Self {
        Self("Select \(condition.declaration.help).")
    }
}

struct SelectorOptions: ParsableArguments {
    @Option(help: .of(.id)) var id: String?
    @Option(help: .of(.from)) var from: String?
    @Option(help: .of(.to)) var to: String?
    @Option(help: .of(.domain)) var domain: String?
    @Option(help: .of(.account)) var account: String?
    @Option(help: .of(.tag)) var tag: String?
    @Option(help: .of(.stream)) var stream: String?
    @Option(help: .of(.list)) var list: String?
    @Option(help: .of(.user)) var user: String?
    @Option(help: .of(.client)) var client: String?
    @Option(help: .of(.provider)) var provider: String?
    @Option(help: .of(.pool)) var pool: String?
    @Option(help: .of(.source)) var source: String?
    @Option(help: "Select messages above this size, such as 5MB.") var larger: SizeArgument?
    @Flag(inversion: .prefixedNo, exclusivity: .exclusive, help: .of(.incoming))
    var incoming: Bool?

    var request: FilterRequest {
        var request = FilterRequest()
        request[.id] = self.id
        request[.from] = self.from == "<>" ? "" : self.from
        request[.to] = self.to
        request[.domain] = self.domain
        request[.account] = self.account
        request[.tag] = self.tag
        request[.stream] = self.stream
        request[.list] = self.list
        request[.user] = self.user
        request[.client] = self.client
        request[.provider] = self.provider
        request[.pool] = self.pool
        request[.source] = self.source
        request[.larger] = self.larger?.bytes.description
        request[.incoming] = self.incoming?.description
        return request
    }
}

extension FilterRequest {
    /// Refuses what the node would refuse, so that a command announces only what it can do.
    func refuse(in place: MailCondition.Place) throws(CommandFailure) {
        var parsed = QueueFilter()
        let invalid = parsed.read(self.conditions)
        guard let fault = self.obstacle(in: place) ?? invalid else { return }
        throw CommandFailure(.badData, Human.safe(fault))
    }

    /// Such as ["from @a.example", "with the tag kind=news"].
    var phrases: [String] {
        self.conditions.map { condition, text -> String in
            let number = Int(text) ?? 0
            let phrase = condition.declaration.phrase
            return switch condition {
            case .from where text.isEmpty: "without a sender"
            case .larger: "\(phrase) \(Human.bytes(UInt64(clamping: number)))"
            case .incoming: "\(phrase) \(text == "true" ? "not " : "")relay"
            case .older: "\(phrase) \(Quantity.print(.milliseconds(number))) ago"
            case .newer: "\(phrase) \(Quantity.print(.milliseconds(number)))"
            case .state where QueueState(name: text) == .leased: "\(phrase) sending or waiting"
            case .heldBy: "\(phrase) \(HoldCause(text: text)?.agent ?? text)"
            case .state: "\(phrase) \(QueueState.text(text))"
            case _: "\(phrase) \(text)"
            }
        }
    }
}
