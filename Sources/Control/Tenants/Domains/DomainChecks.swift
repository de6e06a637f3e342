// DomainChecks.swift - on the leader, looks up the records of the cluster's domains by and by.
//
// Durable   nothing: a new leader plans anew from the rows.
// See       DKIM/CheckSchedule.swift; Docs/Internals/Secrets.md#dkim.

import Cluster
import DKIM
import MailQueue
import Networking
import OpenSSL
import Primitives
import Tables

actor DomainChecks {
    private let service: DomainService
    private var schedule = CheckSchedule(seed: Secrets.randomWord())
    /// The rows that are planned for; nil unless this node leads.
    private var rows: ResidentRows<SigningDomain>?

    init(_ service: DomainService) { self.service = service }

    /// Ends when its task is cancelled.
    func run() async {
        await withDiscardingTaskGroup { group in
            while true {
                do { try await Task.sleep(for: .seconds(1)) } catch { return }
                for key in await self.dueDomains() { group.addTask { await self.check(key) } }
            }
        }
    }

    private var now: (wall: WallTime, boot: Instant) {
        (SystemClock.wallTime(), SystemClock.bootTime())
    }

    private func dueDomains() async -> [RowKey] {
        let rows = await self.service.node.inspect { queue, state in
            state.leadingTerm == nil ? nil : StoredKeys(queue.tables).domains
        }
        defer { self.rows = rows }
        guard let rows else { return [] }
        if let old = self.rows {
            for key in rows.changedKeys(since: old) {
                self.schedule.plan(key, rows[key], at: self.now)
            }
        } else {
            self.schedule.planAll(rows.all(), at: self.now)
        }
        return self.schedule.start(at: SystemClock.bootTime())
    }

    private func check(_ key: RowKey) async {
        if let row = self.rows?[key] {
            // A record that is awaited is looked up often.
            let asksDMARC = row.dmarc == .unknown || row.isVerified
            _ = await self.service.check(
                row, asksDMARC: asksDMARC, timeout: Resolver.Limits.longest)
        }
        self.schedule.finish(key)
        self.schedule.plan(key, self.rows?[key], at: self.now)
    }
}
