// FilterOptions.swift - which messages a queue command is about.

package import API
import ArgumentParser
import CommandIO
import Primitives

extension QueueState: ExpressibleByArgument {
    package init?(argument: String) { self.init(name: argument) }

    package static var allValueStrings: [String] { Self.allCases.map(\.name) }

    /// Returns a document's state for people. Leased mail is "waiting" while its node holds it
    /// back, for example for a provider's rate.
    static func text(_ state: String?, cause: String? = nil) -> String {
        if state == Self.leased.rawValue, let cause, cause != "sending" { return "waiting" }
        return Human.safe(state.flatMap { QueueState(rawValue: $0)?.name } ?? state ?? "-")
    }
}

struct FilterOptions: ParsableArguments {
    @OptionGroup var selector: SelectorOptions

    @Option(help: "Select messages that are older than this, such as 2h.")
    var older: DurationArgument?

    @Option(help: "Select messages that are at most this old, such as 5m.")
    var newer: DurationArgument?

    @Option(help: "Select deliveries in this state.")
    var state: QueueState?

    @Option(
        help: ArgumentHelp(
            "Select mail that the rule with this number has held, or `recovery` or `archive`.",
            valueName: "cause"))
    var heldBy: String?

    @Flag(help: "Select all messages, or with --tag or --list, those of all accounts.")
    var all = false

    var id: String? {
        get { self.selector.id }
        set { self.selector.id = newValue }
    }

    /// Refuses an empty value, which probably comes from an unset shell variable.
    func validate() throws {
        if self.selector.from?.isEmpty == true {
            throw ValidationError("--from is empty; write \"<>\" for mail without a sender")
        }
    }

    /// Such as "all queued mail from @a.example, with the tag kind=news, of any age".
    var words: String {
        var phrases = self.request.phrases
        let given = ConditionSet(of: self.request.conditions.map { $0.condition })
        if !given.isDisjoint(with: .chosenBySender),
            given.isDisjoint(with: ConditionSet(of: [.id, .from, .account, .user, .client]))
        {
            phrases.append("of any sender")
        }
        if self.id == nil, self.older == nil, self.newer == nil { phrases.append("of any age") }
        return Human.safe("all queued mail " + phrases.joined(separator: ", "))
    }

    var request: FilterRequest {
        var request = self.selector.request
        request[.older] = self.older?.duration.inMilliseconds.description
        request[.newer] = self.newer?.duration.inMilliseconds.description
        request[.state] = self.state?.rawValue
        request[.heldBy] = self.heldBy
        if self.all { request.all = true }
        return request
    }
}
