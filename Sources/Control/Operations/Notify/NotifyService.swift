// NotifyService.swift - tells people when a grave problem begins and ends.
//
// Problem   every node sees the same problems, but people want each message once, even if the
//           leader changes in between or the problem is that there is no leader.
// Example   node c fails. Leader a posts a message, and records that in a replicated row. Then a
//           restarts, and b is elected. When c returns, b finds the row and posts the end.
// Order     the message is sent before its row is stored. A crash between the two steps therefore
//           repeats a message, and never loses one.
// Sender    the leader sends. If only other nodes have `[notify]`, the first of them does.
// Quorum    without a quorum each node reports for itself, and keeps the rows in memory. It stores
//           them when the quorum is back, so that only the sender reports the end.
// See       ProblemWatch (when), NotificationText (what), NotificationSender (how).

import API
package import Cluster
package import HTTPServer
import Logging
package import NIOCore
package import Networking
import NodeAPI
import Primitives
import QueueModel
import Settings
import Tables

package actor NotifyService {
    private enum Limit {
        static let tick = Duration.seconds(5)
        /// A node that keeps crashing has only a few seconds in which to report the crashes.
        static let earlyTicks = (count: 5, length: Duration.seconds(1))
        /// The changes that happen within this time after a message share the next message.
        static let gap = Duration.seconds(20)
        static let retries = Backoff(from: .seconds(10), to: .seconds(300))
        /// How many problems a failing channel keeps for a later report.
        static let missed = 100
    }

    private struct Channel {
        var isBusy = false
        var nextAttempt = Instant.zero
        var retries = Limit.retries
        var failure: String?
        /// Beginnings that could not be sent. They are reported even if they are over by then.
        var missed: [ProblemWatch.Change] = []
        /// The rows of sent messages that the cluster has not stored yet, by identity.
        var unsaved: [String: NotifiedProblem] = [:]
    }

    /// A node has this figure in its vitals if its settings name somebody to notify.
    private static let channelsFigure = "notify_channels"

    private let node: NodeAccess
    private let status: StatusService
    private let config: ConfigService
    private var network: (resolver: Resolver, loop: any EventLoop)?
    private var settings = Settings.Notify()
    private var watch = ProblemWatch(at: SystemClock.bootTime())
    private var pauses = AutomaticPauses()
    private var channels: [String: Channel] = [:]
    private var reported: [StatusReason] = []
    private var ticker: Task<Void, Never>?

    package init(_ node: NodeAccess, status: StatusService, config: ConfigService) {
        self.node = node
        self.status = status
        self.config = config
    }

    /// Call once, after `ConfigService.attach`. The node need not have a quorum.
    package func start(resolver: Resolver, loop: any EventLoop) {
        self.network = (resolver, loop)
        self.ticker = Task {
            for _ in 0..<Limit.earlyTicks.count {
                guard await Periodic.wait(Limit.earlyTicks.length) else { return }
                await self.tick()
            }
            while await Periodic.wait(Limit.tick) { await self.tick() }
        }
    }

    package func stop() { self.ticker?.cancel() }

    private func sender(_ settings: Settings) -> NotificationSender? {
        self.network.map {
            NotificationSender(
                settings: settings.notify, providers: self.status.providers, resolver: $0.resolver,
                loop: $0.loop)
        }
    }

    private static func text(
        _ changes: [ProblemWatch.Change], _ status: ClusterStatus, _ settings: Settings
    ) -> NotificationText {
        NotificationText(
            cluster: status.name.isEmpty ? settings.node.hostname : status.name,
            node: status.node, changes: changes)
    }

    private func tick() async {
        let settings = await self.config.settings
        guard let sender = self.sender(settings) else { return }
        if settings.notify != self.settings { self.adopt(sender) }
        self.reportFailures(sender)
        guard settings.notify.isOn else { return }
        let status = await self.status.status()
        // An operator has removed or stopped this node, so its peers' absence is no news.
        guard !status.hasOwn(.removed), status.own?.vitals?.phase != .stopping else { return }
        let silent = status.nodes.filter { $0.state == .unreachable || $0.state == .starting }
        self.pauses = AutomaticPauses(of: await self.node.peekRows(AccountRow.self))
        self.watch.look(
            at: status.reasons + status.warnings + self.pauses.problems, silent: silent.map(\.name),
            isBlindToMail: status.isBlindToMail, SystemClock.bootTime())
        for name in sender.channels where self.channels[name]?.isBusy != true {
            // A channel that hangs must not delay the other channels.
            self.channels[name, default: Channel()].isBusy = true
            Task {
                await self.serve(name, status, settings, sender)
                self.channels[name]?.isBusy = false
            }
        }
    }

    /// Corrected settings are tried at once.
    private func adopt(_ sender: NotificationSender) {
        if !self.settings.isOn { self.watch = ProblemWatch(at: SystemClock.bootTime()) }
        self.settings = sender.settings
        let count = UInt64(sender.channels.count)
        self.node.tellPeers(figure: Self.channelsFigure, value: count > 0 ? count : nil)
        self.channels = self.channels.filter { sender.channels.contains($0.key) }
        for name in sender.channels { self.channels[name]?.nextAttempt = .zero }
    }

    private func serve(
        _ name: String, _ status: ClusterStatus, _ settings: Settings, _ sender: NotificationSender
    ) async {
        let hasQuorum = status.health != .noQuorum
        if hasQuorum { await self.save(name) }
        guard SystemClock.bootTime() >= self.channels[name]?.nextAttempt ?? .zero else { return }
        var changes = await self.changes(for: name, status)
        if !changes.isEmpty, hasQuorum, self.node.isClustered {
            // A new leader may not have applied its predecessor's rows yet. If the barrier fails,
            // a repeated message is better than none.
            _ = await self.node.sharedReadBarrier()
            changes = await self.changes(for: name, status)
        }
        guard !changes.isEmpty else {
            self.channels[name]?.failure = nil
            self.channels[name]?.missed = []
            return
        }
        let failure = await sender.send(Self.text(changes, status, settings), to: name)
        self.record(changes, failure: failure, of: name, title: sender.title(of: name))
        if hasQuorum { await self.save(name) }
    }

    private func changes(for name: String, _ status: ClusterStatus) async -> [ProblemWatch.Change] {
        let stored = await self.node.peekRows(NotifiedProblem.self)
        let channel = self.channels[name] ?? Channel()
        let unsaved = channel.unsaved.values.sorted { $0.identity < $1.identity }
        let told =
            stored.filter { $0.channel == name && channel.unsaved[$0.identity] == nil }
            + unsaved
        let hasQuorum = status.health != .noQuorum
        if hasQuorum, Self.speaker(in: status) != status.node { return [] }
        // Without a quorum, a node knows too little to declare an end.
        let lasting =
            hasQuorum ? self.watch.lasting : self.watch.lastingWithoutQuorum(on: status.node)
        let begun = self.watch.beginnings(of: lasting, for: name, told: told)
        let known = Set((told.filter(\.isOpen) + begun.map(\.row)).map(\.identity))
        let missed = channel.missed.filter { !known.contains($0.row.identity) }
        let ended = self.watch.ends(of: told.filter { !self.pauses.continues($0) })
        return begun + missed + (hasQuorum ? ended : [])
    }

    /// Returns the node that sends the messages while the cluster has a quorum.
    private static func speaker(in status: ClusterStatus) -> NodeName? {
        let candidates = status.nodes.filter { node in
            // A leader whose vitals have not arrived yet is assumed to have `[notify]`.
            guard let vitals = node.vitals else { return node.name == status.leader }
            return node.state != .unreachable && vitals.figures[Self.channelsFigure] != nil
        }.map(\.name)
        return candidates.first { $0 == status.leader } ?? candidates.min()
    }

    private func record(
        _ changes: [ProblemWatch.Change], failure: String?, of name: String, title: String
    ) {
        guard var channel = self.channels[name] else { return }
        channel.failure = failure
        if let failure {
            channel.missed = Array(changes.filter(\.row.isOpen).prefix(Limit.missed))
            channel.nextAttempt = SystemClock.bootTime() + channel.retries.next()
            self.node.logger.warning(
                "a notification has failed, and will be retried",
                metadata: ["to": "\(title)", "reason": "\(failure)"])
        } else {
            channel.missed = []
            channel.nextAttempt = SystemClock.bootTime() + Limit.gap
            channel.retries.reset()
            for change in changes { channel.unsaved[change.row.identity] = change.row }
            self.node.logger.notice("a notification was sent", metadata: ["to": "\(title)"])
        }
        self.channels[name] = channel
    }

    private func save(_ name: String) async {
        guard let unsaved = self.channels[name]?.unsaved, !unsaved.isEmpty else { return }
        do {
            try await self.node.tables.putInSlices(
                unsaved.values.sorted { $0.identity < $1.identity })
            self.channels[name]?.unsaved = [:]
        } catch {
            self.node.logger.debug(
                "sent notifications are not stored yet", metadata: ["error": "\(error)"])
        }
    }

    private func reportFailures(_ sender: NotificationSender) {
        let symptoms = sender.channels.compactMap { name in
            self.channels[name]?.failure.map {
                StatusReason(
                    .notifyFailing,
                    "a notification to \(sender.title(of: name)) has failed, and will be retried: "
                        + $0.prefix(StatusReason.errorCharactersMax))
            }
        }
        guard symptoms != self.reported else { return }
        self.reported = symptoms
        self.node.report(symptoms: symptoms, from: "notify")
    }

    /// Sends a test notification to every channel. A channel that works retries at once.
    fileprivate func test() async throws -> DoctorDocument {
        guard self.network != nil else { throw NodeError.starting }
        let settings = await self.config.settings
        guard settings.notify.isOn, let sender = self.sender(settings) else {
            return DoctorDocument(checks: [Self.check(of: settings.notify, whenOff: .error)])
        }
        let text = Self.text([], await self.status.status(), settings)
        let attempts = sender.channels.map { name in Task { await sender.send(text, to: name) } }
        var checks: [DoctorDocument.Check] = []
        for (name, attempt) in zip(sender.channels, attempts) {
            let title = sender.title(of: name)
            if let failure = await attempt.value {
                let remedy = "correct [notify], or the route or server that it leads to"
                checks.append(.init(.error, "notify", "\(title): \(failure)", remedy: remedy))
            } else {
                self.channels[name]?.nextAttempt = .zero
                checks.append(.init(.ok, "notify", "a test notification was sent to \(title)"))
            }
        }
        return DoctorDocument(checks: checks)
    }

    /// Tells whether anybody is notified, without sending anything.
    static func check(of settings: Settings.Notify, whenOff level: DoctorDocument.Level)
        -> DoctorDocument.Check
    {
        guard !settings.isOn else {
            return .init(.ok, "notify", "[notify] is set; posthouse check notify sends a test")
        }
        return .init(
            level, "notify", "no notification is sent when a serious problem begins",
            remedy: "set notify.mail or notify.url, unless your monitoring watches the metrics")
    }
}

extension RouteList<NotifyService> {
    package static var notify: Self {
        var routes = Self()
        routes.add(API.testNotification) { service, _, _ in try await service.test() }
        return routes
    }
}
