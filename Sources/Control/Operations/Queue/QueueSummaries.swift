// QueueSummaries.swift - the queue by provider and age, from this node's applied state.
//
// Cost      the node's loop counts one slice at a time. Adding up and sorting run beside it.

package import API
package import Cluster
package import MailQueue
import Networking
import Primitives
import SMTP

extension QueueService {
    /// Recipients to count before yielding the event loop.
    private static let sliceRecipients = 5000

    package func summary() async throws(NodeError) -> SummaryDocument {
        let settings = self.throttle
        var providers: [String: ProviderBacklog] = [:]
        var cursor = QueueCursor()
        while !cursor.isDone {
            let found = try await self.node.read(advancing: &cursor) { queue, now, cursor in
                ProviderBacklog.backlogs(
                    at: now, cursor: &cursor, steps: Self.sliceRecipients, in: queue)
            }
            for (name, backlog) in found {
                providers[settings.provider(ofQueued: name), default: ProviderBacklog()].add(
                    backlog)
            }
        }
        return SummaryDocument(providers)
    }

    package func waitingTimes() async -> WaitingTimes {
        await self.recentWaits.value {
            let (settings, start) = (self.throttle, SystemClock.bootTime())
            var (times, cursor) = (WaitingTimes(), QueueCursor())
            do {
                while !cursor.isDone {
                    let slice = try await self.node.read(advancing: &cursor) { queue, now, cursor in
                        let wall = SystemClock.wallTime()
                        return WaitingTimes(at: now, wall: wall, cursor: &cursor, in: queue) {
                            let name = settings.provider(ofQueued: $0)
                            return (name, settings.isNamed(provider: name))
                        }
                    }
                    times.add(slice)
                }
            } catch {
                // A node that is catching up does not know what waits.
                times = WaitingTimes()
            }
            return (times, SystemClock.bootTime() - start)
        }
    }
}

extension SummaryDocument {
    init(_ providers: [String: ProviderBacklog]) {
        self.init()
        self.ages = ProviderBacklog.ages.map { "<\($0.label)" } + ["older"]
        let sorted = providers.largestFirst(by: \.recipients)
        self.providers = sorted.prefix(Self.providersMax).map { Site($0.key, $0.value) }
        guard sorted.count > Self.providersMax else { return }
        var rest = ProviderBacklog()
        for (_, backlog) in sorted[Self.providersMax...] { rest.add(backlog) }
        rest.lastReply = nil
        self.providers.append(Site(Self.otherProviders, rest))
    }
}

extension SummaryDocument.Site {
    fileprivate init(_ name: String, _ backlog: ProviderBacklog) {
        self.init()
        (self.provider, self.recipients, self.byAge) = (name, backlog.recipients, backlog.byAge)
        (self.due, self.leased) = (backlog.due, backlog.leased)
        (self.deferred, self.held) = (backlog.deferred, backlog.held)
        self.lastReply = backlog.lastReply?.summary
    }
}
