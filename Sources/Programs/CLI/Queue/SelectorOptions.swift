// SelectorOptions.swift - the options that select mail, in the queue and in the history.

import API
import ArgumentParser
import CommandIO
import MailQueue
import Primitives
import Settings

struct SizeArgument: ExpressibleByArgument {
    var bytes: Int

    init?(argument: String) {
        guard let bytes = Int(argument) ?? Quantity.bytes(argument), bytes >= 0 else { return nil }
        self.bytes = bytes
    }
}

struct SelectorOptions: ParsableArguments {
    @Option(help: "Select the message with this queue id.")
    var id: String?

    @Option(
        help: """
            Select messages from this address. Use "<>" for the null sender, or "@example.org" for \
            a domain.
            """)
    var from: String?

    @Option(help: "Select this recipient.")
    var to: String?

    @Option(help: "Select recipients in this domain. In the queue, this also matches the next hop.")
    var domain: String?

    @Option(help: "Select messages from this account.")
    var account: String?

    @Option(help: "Select messages with this tag: NAME=VALUE, or NAME for any value.")
    var tag: String?

    @Option(help: "Select messages in this stream: transactional, bulk or test.")
    var stream: String?

    @Option(help: "Select messages that belong to this mailing list.")
    var list: String?

    @Option(help: "Select messages from this SMTP user, or from the API key with this name or id.")
    var user: String?

    @Option(help: "Select messages from this client address or network, such as 192.0.2.0/24.")
    var client: String?

    @Option(help: "Select recipients at this provider, such as google.")
    var provider: String?

    @Option(help: "Select mail that is sent from this IP pool.")
    var pool: String?

    @Option(help: "Select mail that is sent from this IP address.")
    var source: String?

    @Option(help: "Select messages above this size, such as 5MB.")
    var larger: SizeArgument?

    @Flag(
        inversion: .prefixedNo, exclusivity: .exclusive,
        help: """
            Select messages from clients that may not relay, and the reports about those messages.
            """)
    var incoming: Bool?

    var request: FilterRequest {
        var request = FilterRequest()
        request.id = self.id
        request.from = self.from == "<>" ? "" : self.from
        request.to = self.to
        request.domain = self.domain
        request.account = self.account
        request.tag = self.tag
        request.stream = self.stream
        request.list = self.list
        request.user = self.user
        request.client = self.client
        request.provider = self.provider
        request.pool = self.pool
        request.source = self.source
        request.largerBytes = self.larger?.bytes
        request.isIncoming = self.incoming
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
            switch condition {
            case .id: return "with the id \(text)"
            case .from: return text.isEmpty ? "without a sender" : "from \(text)"
            case .to: return "to \(text)"
            case .domain: return "to recipients at \(text)"
            case .account, .pool, .stream, .list: return "of the \(condition.name) \(text)"
            case .user: return "of the user or API key \(text)"
            case .client: return "submitted from \(text)"
            case .provider: return "for the provider \(text)"
            case .source: return "leaving from \(text)"
            case .larger: return "larger than \(Human.bytes(UInt64(clamping: number)))"
            case .tag: return "with the tag \(text)"
            case .incoming: return "from clients that may \(text == "true" ? "not " : "")relay"
            case .older: return "accepted more than \(Quantity.print(.milliseconds(number))) ago"
            case .newer: return "accepted in the last \(Quantity.print(.milliseconds(number)))"
            case .state where QueueState(name: text) == .leased:
                return "in the state sending or waiting"
            case .state: return "in the state \(QueueState.text(text))"
            }
        }
    }
}
