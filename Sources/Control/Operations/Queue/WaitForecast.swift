// WaitForecast.swift - gives each waiting delivery its true cause and an expected time.
//
// The replicated queue knows why most mail waits, but a lease may wait on its node for a rate or a
// connection, and due mail has no time. For example, 20 messages for a provider with a rate of one
// a minute are all leased at once. The forecast asks their node, and shows the last message as
// throttled for 19 minutes. `queue show`, `queue list`, traces and `why` all use this one function.

import Cluster
import MailQueue
import NodeAPI
import Primitives
import QueueModel
import Settings
import Throttle

struct WaitForecast {
    /// The nodes are asked for the speed of at most this many providers that have no rate.
    private static let surveysMax = 8

    let node: NodeAccess
    let settings: ThrottleSettings

    func complete(_ messages: [MessageView]) async -> [MessageView] {
        var completed = await self.complete(messages.flatMap(\.deliveries))[...]
        return messages.map { message in
            var message = message
            message.deliveries = Array(completed.prefix(message.deliveries.count))
            completed = completed.dropFirst(message.deliveries.count)
            return message
        }
    }

    func complete(_ views: [DeliveryView]) async -> [DeliveryView] {
        let leased = views.filter { $0.cause == .sending }.map(\.id)
        let due = views.filter { [.accountRate, .limited, .throttled, .turn].contains($0.cause) }
            .map(\.id)
        guard !leased.isEmpty || !due.isEmpty else { return views }
        let (holders, places, throttle) = await self.node.peek { [settings] queue, now in
            let names = Dictionary(
                uniqueKeysWithValues: queue.roster.sessionViews.map { ($0.id, $0.node) })
            let holders = Dictionary(grouping: leased) {
                queue.holder(of: $0).flatMap { names[$0] }
            }
            let places = WaitPlace.waitPlaces(of: due, at: now, in: queue)
            return (holders, places, ThrottleSnapshot(settings, queue, at: now))
        }
        let waits = await self.waits(on: holders)
        let throttled = views.filter { $0.cause == .throttled }.compactMap { places[$0.id] }
        let speeds = await self.speeds(for: throttled, throttle)
        return views.map { view in
            var view = view
            if let wait = waits[view.id] {
                view.cause = wait.cause
                view.nextAttempt = throttle.now + wait.time
            } else if let place = places[view.id] {
                var seconds = 0.0
                if view.cause == .throttled, let speed = speeds[Line(place)], speed > 0 {
                    seconds = Double(place.aheadAtProvider) / speed
                }
                if let rate = place.accountRate ?? self.settings.accountRates[place.account] {
                    let interval = rate.per.inSeconds / Double(rate.count)
                    seconds = max(seconds, Double(place.aheadInAccount + 1) * interval)
                }
                view.nextAttempt = max(throttle.now + Duration.seconds(seconds), place.limitedUntil)
            }
            return view
        }
    }

    private func waits(on holders: [NodeName?: [DeliveryID]]) async -> [DeliveryID: LeaseWait] {
        await withTaskGroup(of: [LeaseWait].self) { [node] group in
            for case (let holder?, let ids) in holders {
                group.addTask { await node.waits(of: ids, on: holder) }
            }
            var waits: [DeliveryID: LeaseWait] = [:]
            for await answer in group {
                for wait in answer { waits[wait.id] = wait }
            }
            return waits
        }
    }

    /// The mail that shares the limits of some addresses at one provider.
    private struct Line: Hashable {
        let provider: String
        let sources: [String]

        init(_ place: WaitPlace) {
            self.provider = place.provider
            self.sources = place.sources
        }
    }

    /// Returns the messages per second: the allowed rate, or else the speed that the nodes reach.
    private func speeds(for places: [WaitPlace], _ throttle: ThrottleSnapshot) async -> [Line:
        Double]
    {
        var speeds: [Line: Double] = [:]
        var surveys: [Line: Task<ProviderSurvey, Never>] = [:]
        for line in places.map(Line.init) where speeds[line] == nil {
            let provider = self.settings.provider(ofQueued: line.provider)
            let open = self.sources(of: line, throttle)
                .map { throttle.tuner(ThrottleKey(provider: provider, source: $0)) }
                .filter { $0.stop == nil }
            let rates = open.compactMap { $0.rate?.perSecond }
            speeds[line] = rates.reduce(0, +)
            guard rates.count < open.count, surveys.count < Self.surveysMax else { continue }
            surveys[line] = Task { [node] in await node.survey(provider) }
        }
        for (line, survey) in surveys {
            let sources = self.sources(of: line, throttle)
            let uses = await survey.value.uses.filter { sources.contains($0.use.source) }
            speeds[line] = uses.reduce(0) { $0 + Double($1.use.hourly) } / 3600
        }
        return speeds
    }

    /// The queue gives all mail without a pool the empty source.
    private func sources(of line: Line, _ throttle: ThrottleSnapshot) -> [String] {
        let name = self.settings.provider(ofQueued: line.provider)
        let own = throttle.unpooledSources(at: throttle.settings.directory.provider(named: name))
        return line.sources.flatMap { $0.isEmpty && !own.isEmpty ? own : [$0] }.withoutDuplicates
    }
}
