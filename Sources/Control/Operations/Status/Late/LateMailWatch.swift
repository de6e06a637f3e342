// LateMailWatch.swift - looks for late mail every few seconds, and words the problem `mail_late`.
//
// Cost      each look counts the overdue mail in slices, and reads the statistics if there is any.
//           The pause after a look grows with the time that it took.
// See       LateMail (the rules).

import API
import Cluster
import Logging
import MailQueue
import Networking
import NodeAPI
import Primitives
import QueueModel
import SMTP
import Synchronization
import Throttle

final class LateMailWatch: Sendable {
    private enum Limit {
        /// The queue is counted this often within `delivery.late_after`.
        static let looks = 30
        static let pause = Duration.seconds(30)
        static let pauseAfterCostlyLook = Duration.seconds(300)
        static let costFactor = 50
        /// The oldest age class is compared with this time, which exceeds `delivery.expire`.
        static let longestTime = Duration.seconds(6 * 86_400)
        static let findings = 10
        static let samples = 64
    }

    private struct State {
        var rules = LateMail()
        /// It is nil during a look.
        var nextLook: Instant? = .zero
        var problems: [StatusReason] = []
        var byProvider: [String: Int] = [:]
    }

    private let state = Mutex(State())

    var problems: [StatusReason] { self.state.withLock { $0.problems } }
    /// The late recipients of each provider.
    var byProvider: [String: Int] { self.state.withLock { $0.byProvider } }

    func lookIfDue(_ service: ProviderService) {
        let start = SystemClock.bootTime()
        let isDue = self.state.withLock { state in
            guard let next = state.nextLook, next <= start else { return false }
            state.nextLook = nil
            return true
        }
        guard isDue else { return }
        Task {
            let settings = service.throttle
            do {
                try await self.look(service, settings)
            } catch {
                service.node.logger.debug(
                    "late mail cannot be counted now", metadata: ["cause": "\(error)"])
            }
            let cost = SystemClock.bootTime() - start
            let pause = max(
                min(settings.lateAfter / Limit.looks, Limit.pause),
                min(cost * Limit.costFactor, Limit.pauseAfterCostlyLook, settings.lateAfter))
            self.state.withLock { $0.nextLook = start + cost + pause }
        }
    }

    private func look(_ service: ProviderService, _ settings: ThrottleSettings) async throws {
        let limit = settings.lateAfter
        var (overdue, cursor) = (OverdueMail(limit: limit), QueueCursor())
        while !cursor.isDone {
            let slice = try await service.node.read(advancing: &cursor) { queue, now, cursor in
                OverdueMail(limit: limit, at: now, cursor: &cursor, in: queue) {
                    settings.provider(ofQueued: $0)
                }
            }
            overdue.add(slice)
        }
        var delivered: [DeliveredMail] = []
        if LateMail.needsDeliveries(overdue) {
            let times = OverdueMail.ageFactors.map { limit * $0 }
            for time in times + [max(times[times.count - 1], Limit.longestTime)] {
                delivered.append(try await DeliveredMail(inLast: time, service.statistics))
            }
        }
        var rules = self.state.withLock { $0.rules }
        let findings = rules.look(
            at: overdue, delivered, isNamed: settings.isNamed(provider:), SystemClock.bootTime())
        var problems: [StatusReason] = []
        for finding in findings.prefix(Limit.findings) {
            problems.append(await Self.problem(finding, service, settings))
        }
        let counts = findings.flatMap(\.groups).map { ($0.key.provider, $0.value.recipients) }
        self.state.withLock { [rules, problems] in
            $0 = State(
                rules: rules, nextLook: nil, problems: problems,
                byProvider: Dictionary(counts, uniquingKeysWith: +))
        }
    }

    private static func problem(
        _ finding: LateMail.Finding, _ service: ProviderService, _ settings: ThrottleSettings
    ) async -> StatusReason {
        let provider = finding.groups.mainProvider.name
        let main = finding.groups.filter { $0.key.provider == provider }.values
        let ids = Array(
            main.sorted { $0.recipients > $1.recipients }.flatMap(\.samples).prefix(Limit.samples))
        let (views, throttle) = await service.node.peek {
            (OverdueMail.views(of: ids, in: $0), ThrottleSnapshot(settings, $0, at: $1))
        }
        let all = await WaitForecast(node: service.node, settings: settings)
            .complete(views.own + views.last)
        let replies = throttle.tuners(of: settings.directory.provider(named: provider))
            .compactMap(\.state.replies.last).filter {
                $0.at + finding.groups.oldest > throttle.now
            }
        return finding.problem(
            limit: settings.lateAfter, late: Array(all.prefix(views.own.count)),
            last: Array(all.suffix(views.last.count)),
            refusal: replies.max { $0.at < $1.at }?.text, at: throttle.now)
    }
}

extension DeliveredMail {
    fileprivate init(inLast time: Duration, _ statistics: StatisticsSource) async throws {
        var query = StatsQuery()
        query.since = (SystemClock.wallTime() + (.zero - time)).rfc3339
        query.sort = "delivered"
        query.limit = StatsQuery.pageRows
        query.isIncoming = false
        query.by = "site"
        let providers = Self.counts(try await statistics(query))
        query.by = "account"
        query.isTransactional = true
        let stats = try await statistics(query)
        let (accounts, all) = (Self.counts(stats), Int(clamping: stats.total.delivered))
        self.init(
            byProvider: { min(all, providers($0.lowercased())) },
            byAccount: { accounts($0.nilIfEmpty ?? StatsRow.noName) })
    }

    /// A name beyond the page has at most the count of the last row.
    private static func counts(_ stats: StatsDocument) -> (String) -> Int {
        let rows = stats.rows.map { ($0.name ?? "", Int(clamping: $0.delivered)) }
        let (counts, rest) = (Dictionary(rows, uniquingKeysWith: +), rows.last?.1 ?? 0)
        return { counts[$0] ?? (stats.next == nil ? 0 : rest) }
    }
}
