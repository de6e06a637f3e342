// QueueSummaries.swift - the queue by site and age, from this node's applied state.
//
// Cost      the node's loop counts one slice at a time. Adding up and sorting run beside it.

package import API
package import Cluster
import MailQueue
import Pace
import Primitives
import SMTP

extension QueueService {
    /// Recipients to count before yielding the event loop.
    private static let sliceRecipients = 5000

    package func summary() async throws(NodeError) -> SummaryDocument {
        let settings = self.pace
        var sites: [String: SiteBacklog] = [:]
        var cursor = QueueCursor()
        while !cursor.isDone {
            let (found, next) = try await self.node.read { [cursor] queue, now in
                var cursor = cursor
                let found = queue.backlogs(
                    at: now, cursor: &cursor, steps: Self.sliceRecipients)
                return (found, cursor)
            }
            cursor = next
            for (name, backlog) in found {
                sites[settings.site(ofQueued: name), default: SiteBacklog()].add(backlog)
            }
        }
        return SummaryDocument(sites)
    }
}

extension SummaryDocument {
    init(_ sites: [String: SiteBacklog]) {
        self.init()
        self.ages = SiteBacklog.ages.map { "<\($0.label)" } + ["older"]
        let sorted = sites.sorted { ($1.value.recipients, $0.key) < ($0.value.recipients, $1.key) }
        self.sites = sorted.prefix(Self.sitesMax).map { Site($0.key, $0.value) }
        guard sorted.count > Self.sitesMax else { return }
        var rest = SiteBacklog()
        for (_, backlog) in sorted[Self.sitesMax...] { rest.add(backlog) }
        rest.lastReply = nil
        self.sites.append(Site(Self.otherSites, rest))
    }
}

extension SummaryDocument.Site {
    fileprivate init(_ name: String, _ backlog: SiteBacklog) {
        self.init()
        (self.site, self.recipients, self.byAge) = (name, backlog.recipients, backlog.byAge)
        (self.due, self.leased) = (backlog.due, backlog.leased)
        (self.deferred, self.held) = (backlog.deferred, backlog.held)
        self.lastReply = backlog.lastReply?.summary
    }
}
