// StatusReason+Lists.swift - links problems to their causes, and orders and limits their lists.
//
// Problem   one fault often raises several problems, and a list has room for only some of them.
// Example   node b is down, so some copies are unreachable too. The second problem names the first
//           one as its cause, and people see one entry with one remedy. Both stay in the JSON.
// Limits    `listMax` items in a list; `effectsMax` sentences of effects in a cause.

extension StatusReason {
    package static let listMax = 32
    package static let effectsMax = 3

    /// Sets `cause` and `effects`. A `cause` that the finder of a problem has set is kept only if
    /// that cause is among the problems.
    package static func linkingCauses(_ problems: [StatusReason]) -> [StatusReason] {
        var linked = problems
        for (index, effect) in problems.enumerated() where effect.mayHaveCause {
            // An effect is hidden, so it cannot stand for other problems.
            let place = problems.firstIndex { cause in
                cause.explains(effect) && !problems.contains { $0.explains(cause) }
            }
            linked[index].cause = place.map { problems[$0].identity }
            guard let place else { continue }
            linked[place].severity = min(linked[place].severity, effect.severity)
            if effect.weight == .reason {
                linked[place].plannedFor = min(linked[place].plannedFor, effect.plannedFor)
            }
            let isExplained = problems[place].reply != nil || effect.weight == .note
            linked[place].effects.append(isExplained ? effect.headline : effect.sentence)
            if effect.label.has(.refinesCause) { linked[place].remedy = effect.remedy }
        }
        for index in linked.indices where linked[index].effects.count > Self.effectsMax {
            let shown = linked[index].effects.prefix(Self.effectsMax - 1)
            let rest = linked[index].effects.count - shown.count
            linked[index].effects = Array(shown) + ["\(rest) more problems have this cause"]
        }
        return linked
    }

    /// The sentence without its quotation.
    package var headline: String {
        self.reply.map { self.sentence.replacing(": \($0)", with: "") } ?? self.sentence
    }

    /// Names the cause of `mail_stuck` if exactly one problem holds up mail for the same
    /// destinations. If no mail leaves at all, a confirmed problem needs no such link.
    package func tracingStuckMail(to problems: [StatusReason], isTotal: Bool) -> StatusReason {
        guard self.label == .mailStuck, self.cause == nil else { return self }
        let holders = problems.filter { problem in
            let isRelated = self.destinations.contains {
                $0 == problem.subject?.name || problem.destinations.contains($0)
            }
            return problem.label.holdsMailUp && (isRelated || isTotal && !problem.isUnconfirmed)
        }
        guard Set(holders.map(\.identity)).count == 1 else { return self }
        var traced = self
        traced.cause = holders[0].identity
        return traced
    }

    private var mayHaveCause: Bool { self.cause != nil || !self.label.causes.isEmpty }

    /// A cause in a lighter list explains nothing, because a warning must not hide a reason.
    private func explains(_ effect: StatusReason) -> Bool {
        guard self.weight.rawValue <= effect.weight.rawValue else { return false }
        if let cause = effect.cause { return cause == self.identity }
        guard effect.label.causes.contains(self.label) else { return false }
        if self.label.subject == .cluster { return true }
        if let subject = self.subject { return subject == effect.subject }
        return self.node != nil && self.node == effect.node
    }

    /// Sorts stably: by severity, then causes before effects, then by the waiting mail.
    package static func ranked(_ list: [StatusReason]) -> [StatusReason] {
        list.sorted { $0.rank < $1.rank }
    }

    private var rank: (ProblemKind.Severity, Int, Int, UInt8) {
        let depth = self.label.has(.ranksFirst) ? 0 : self.cause == nil ? 1 : 2
        return (self.severity, depth, -(self.waiting ?? 0), self.weight.rawValue)
    }

    /// Ranks a list, and truncates it to `listMax` items. The last item then counts the rest.
    package static func limited(_ list: [StatusReason]) -> [StatusReason] {
        let ranked = Self.ranked(list)
        guard ranked.count > Self.listMax else { return ranked }
        let rest = ranked.count - (Self.listMax - 1)
        let more = StatusReason(.more, "\(rest) more are not shown")
        let isReason = ranked[Self.listMax - 1].weight == .reason
        return Array(ranked.prefix(Self.listMax - 1)) + [isReason ? more.weighing(.reason) : more]
    }
}
