// LateMail.swift - decides whether overdue mail is a problem, and whose problem it is.
//
// Every relay has some old mail: to a full mailbox, or to a mistyped domain. Overdue mail is a
// problem only if it is a real share of the mail of a provider or an account. The share compares
// the overdue recipients up to some age with the recipients that were delivered during that time.
// So five days of stragglers are never weighed against half an hour of deliveries.
//
// For example, Gmail accepts 8 messages a minute, and 60 come. After 20 minutes, 140 recipients
// have waited longer than 15 minutes. In the last half hour 760 were delivered, so the share is
// 16 %.
//
// Never     a node, clocks.
// See       OverdueMail (the counts), LateMailWatch (the driver); Docs/Reference/MailFlow.md.

import MailQueue
import NodeAPI
import Primitives

/// The recipients that were delivered during the time of one age class of `OverdueMail`.
struct DeliveredMail {
    /// The counts are at least the true ones. The statistics keep no stream for a provider.
    var byProvider: (String) -> Int
    var byAccount: (String) -> Int
}

struct LateMail {
    enum Limit {
        /// Mail is late from one recipient in this many on.
        static let share = 20
        /// A problem that has begun lasts down to one recipient in this many.
        static let lastingShare = 100
        static let mailboxes = 3
        /// A provider that is not named needs this many, unless its mail matters to an account.
        static let mailboxesOfUnnamed = 10
        /// At a named provider, one mailbox is enough after this many times the limit.
        static let factorForOne = 4
        /// Full mailboxes and dead domains count only from this share and this number on.
        static let doubtfulShare = 5
        static let doubtfulMailboxes = OverdueMail.mailboxesMax
        /// Mail that becomes late within this time of other mail belongs to the same incident.
        static let incident = Duration.seconds(3600)
        /// That does not hold for mail of this many times as many recipients.
        static let factorForOwnIncident = 3
    }

    /// The late mail of a provider or an account. Mail without an account has the empty name.
    struct Finding {
        let subject: StatusReason.Subject
        let groups: Groups
        /// The earlier finding of the same incident.
        var part: StatusReason.Subject?
        /// The finding has just outlasted the first one of its incident, and may end soon too.
        var isSubsiding = false
    }

    private struct Span {
        let since: Instant
        /// The most recipients that the finding has had.
        var peak = 0
        /// When the finding was last part of another one.
        var partAt: Instant?
    }

    typealias Groups = [OverdueMail.Group: OverdueMail.Count]

    /// The groups that were late at the last look.
    private var lasting: Set<OverdueMail.Group> = []
    private var spans: [StatusReason.Subject: Span] = [:]
    private var intended: [OverdueMail.Group: Int] = [:]
    /// Old mail that is released, or that its account's rate lets go, gets the limit anew.
    private var releases: [(recipients: [OverdueMail.Group: Int], at: Instant)] = []

    /// - Parameter delivered: one for each age class, or none if `needsDeliveries` is false.
    mutating func look(
        at overdue: OverdueMail, _ delivered: [DeliveredMail], isNamed: @escaping (String) -> Bool,
        _ now: Instant
    ) -> [Finding] {
        let groups = self.withoutIntended(overdue, now)
        var found: [StatusReason.Subject: Groups] = [:]
        if let longest = delivered.last {
            let isDoubtful = { (group: OverdueMail.Group) in
                group.kind == .mailbox
                    || group.kind == .unanswered && !isNamed(group.provider)
                        && longest.byProvider(group.provider) == 0
            }
            var rest = groups
            for (provider, own) in groups.filter({ !isDoubtful($0.key) }).grouped(by: \.provider) {
                let isOld = own.oldest >= overdue.limit * Limit.factorForOne
                let least =
                    !isNamed(provider) ? Limit.mailboxesOfUnnamed : isOld ? 1 : Limit.mailboxes
                guard own.mailboxes >= least,
                    self.isRealShare(own, of: delivered.map { $0.byProvider(provider) })
                else { continue }
                found[StatusReason.Subject(.provider, provider)] = own
                for group in own.keys { rest[group] = nil }
            }
            for (account, own) in rest.grouped(by: \.account) {
                let sent = delivered.map { $0.byAccount(account) }
                guard let late = self.lateMail(among: own, sent, isDoubtful) else { continue }
                found[late.subject(ofAccount: account), default: [:]].merge(late) { old, _ in old }
            }
        }
        self.lasting = Set(found.values.flatMap(\.keys))
        return self.incidents(found, overdue.limit, now)
    }

    static func needsDeliveries(_ overdue: OverdueMail) -> Bool {
        overdue.groups.keys.contains { $0.kind != .intended }
    }

    private func lateMail(
        among own: Groups, _ delivered: [Int], _ isDoubtful: (OverdueMail.Group) -> Bool
    ) -> Groups? {
        let certain = own.filter { !isDoubtful($0.key) }
        if certain.mailboxes >= Limit.mailboxes, self.isRealShare(certain, of: delivered) {
            return certain
        }
        let isMass =
            own.mailboxes >= Limit.doubtfulMailboxes
            && own.reach(oneIn: Limit.doubtfulShare, of: delivered)
        return isMass ? own : nil
    }

    private func isRealShare(_ groups: Groups, of delivered: [Int]) -> Bool {
        let hasBegun = groups.keys.contains(where: self.lasting.contains)
        return groups.reach(oneIn: hasBegun ? Limit.lastingShare : Limit.share, of: delivered)
    }

    private mutating func withoutIntended(_ overdue: OverdueMail, _ now: Instant) -> Groups {
        let intended = overdue.groups.filter { $0.key.kind == .intended }.mapValues(\.recipients)
        let fallen = self.intended.merging(intended) { old, new in old - new }
            .filter { $0.value > 0 && self.intended[$0.key] != nil }
        self.intended = intended
        self.releases.removeAll { now - $0.at >= overdue.limit }
        if !fallen.isEmpty { self.releases.append((fallen, now)) }
        return overdue.groups.filter { group, count in
            var origin = group
            origin.kind = .intended
            let released = self.releases.reduce(0) { $0 + $1.recipients[origin, default: 0] }
            return group.kind != .intended && count.recipients > released
        }
    }

    /// Returns the findings in the order of their beginning.
    private mutating func incidents(
        _ found: [StatusReason.Subject: Groups], _ limit: Duration, _ now: Instant
    ) -> [Finding] {
        self.spans = self.spans.filter { found[$0.key] != nil }
        for (subject, groups) in found {
            var span = self.spans[subject] ?? Span(since: now)
            span.peak = max(span.peak, groups.recipients)
            self.spans[subject] = span
        }
        let ordered = self.spans.sorted {
            ($0.value.since, $1.value.peak, $0.key.name)
                < ($1.value.since, $0.value.peak, $1.key.name)
        }
        var first: (subject: StatusReason.Subject, span: Span)?
        return ordered.map { subject, span in
            var finding = Finding(subject: subject, groups: found[subject] ?? [:])
            if let first, span.since - first.span.since < Limit.incident,
                span.peak < Limit.factorForOwnIncident * first.span.peak
            {
                finding.part = first.subject
                self.spans[subject]?.partAt = now
            } else {
                finding.isSubsiding = first == nil && span.partAt.map { now - $0 < limit } == true
                first = (subject, span)
            }
            return finding
        }
    }
}

extension LateMail.Groups {
    var recipients: Int { self.values.reduce(0) { $0 + $1.recipients } }
    var oldest: Duration { self.values.map(\.oldest).max() ?? .zero }
    fileprivate var mailboxes: Int { Set(self.values.flatMap(\.mailboxes)).count }

    func grouped(by name: (OverdueMail.Group) -> String) -> [String: Self] {
        self.reduce(into: [:]) { $0[name($1.key), default: [:]][$1.key] = $1.value }
    }

    /// The provider for which most of the mail waits, with its recipients.
    var mainProvider: (name: String, recipients: Int) {
        let counts = self.grouped(by: \.provider).mapValues(\.recipients)
        return counts.largestFirst(by: \.self).first.map { ($0.key, $0.value) } ?? ("", 0)
    }

    /// The mail of one account is named after a provider that has most of it. The finding then
    /// keeps its name when other accounts' mail is late there too.
    fileprivate func subject(ofAccount account: String) -> StatusReason.Subject {
        let main = self.mainProvider
        return 2 * main.recipients > self.recipients
            ? StatusReason.Subject(.provider, main.name) : StatusReason.Subject(.account, account)
    }

    /// - Parameter delivered: the recipients that were delivered in the time of each age class.
    fileprivate func reach(oneIn share: Int, of delivered: [Int]) -> Bool {
        var late = 0
        return delivered.enumerated().contains { ageClass, delivered in
            late += self.values.reduce(0) { $0 + $1.byAge[ageClass] }
            return late > 0 && late * share >= late + delivered
        }
    }
}
