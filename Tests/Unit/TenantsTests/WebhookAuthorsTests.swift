import Primitives
import QueueModel
import Tables
import Testing

@testable import Tenants

/// The stolen key is created on day 10. The audit log may have lost any of its entries.
@Suite struct WebhookAuthorsTests {
    private static func time(_ day: Int64) -> WallTime { WallTime(milliseconds: day * 86_400_000) }

    private static func entry(_ summary: String, by key: String, day: Int64, id: String = "wh")
        -> AuditRow
    {
        let setsURL = summary == "webhook created" || summary == "webhook changed"
        return AuditRow(
            time: Self.time(day), serial: 0, node: "a", action: "", summary: summary, by: "",
            keyID: key, facts: setsURL ? ["id": id, "server": "a.test:443"] : ["id": id])
    }

    private func finding(created day: Int64, changes: Int, _ entries: [AuditRow]) throws
        -> WebhookAuthors.Finding
    {
        var hook = AccountWebhook(
            account: "shop", slot: 0, id: "wh", createdAt: Self.time(day),
            secret: Sealed(dataKey: 0, bytes: []))
        for _ in 0..<changes {
            hook = try #require(hook.stored(over: hook, in: EntryStamp(index: 1, time: .zero)))
        }
        var authors = WebhookAuthors(of: [hook], suspect: "stolen", since: Self.time(10), keys: [])
        for entry in entries { authors.take(entry) }
        return authors.finding(for: hook)
    }

    @Test func `a webhook without entries is clear only if it is older and unchanged`() throws {
        #expect(try self.finding(created: 1, changes: 0, []) == .clear)
        #expect(try self.finding(created: 1, changes: 1, []) == .unknown)
        #expect(try self.finding(created: 11, changes: 0, []) == .unknown)
    }

    @Test func `the operator's surviving entries do not hide a lost one`() throws {
        let entries = [
            Self.entry("webhook created", by: "", day: 1),
            Self.entry("webhook changed", by: "", day: 12),
        ]
        #expect(try self.finding(created: 1, changes: 1, entries) == .clear)
        #expect(try self.finding(created: 1, changes: 2, entries) == .unknown)
    }

    @Test func `the entry of a test does not stand in for a lost one`() throws {
        let test = Self.entry("changed by an operator", by: "stolen", day: 12)
        #expect(try self.finding(created: 1, changes: 1, [test]) == .unknown)
    }

    @Test func `a forgotten key is judged by the entry of its creation`() throws {
        let created = Self.entry("webhook created", by: "child", day: 12)
        #expect(try self.finding(created: 12, changes: 0, [created]) == .unknown)
        for (creator, expected) in [("stolen", WebhookAuthors.Finding.suspect), ("", .clear)] {
            let key = Self.entry("key created", by: creator, day: 11, id: "child")
            #expect(try self.finding(created: 12, changes: 0, [created, key]) == expected)
        }
    }
}
