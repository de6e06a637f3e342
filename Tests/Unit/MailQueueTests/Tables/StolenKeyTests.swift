// StolenKeyTests.swift - the volume of API keys, and selecting a key's mail.

import Primitives
import SMTP
import Tables
import Testing

@testable import MailQueue
@testable import QueueModel

@Suite("A stolen key") struct StolenKeyTests {
    private static let id = "PHAAAAAAAAAAAAAAAAAA"
    private static let user = "Shop app (key \(Self.id))"
    private static let day = Duration.seconds(86_400)
    private let mail = StatisticsRig()

    init() {
        var policy = BrakePolicy()
        policy.abuse.pauseVolume = 10
        policy.abuse.minKeyRecipients = 20
        self.mail.store(policy)
        self.mail.pass(.seconds(3600))
        _ = self.mail.account("shop")
        self.mail.store(Self.key())
    }

    private static func key(networks: [AddressRange] = []) -> APIKey {
        APIKey(
            id: Self.id, name: "Shop app", role: "send", hash: [], secret: nil,
            createdAt: WallTime(milliseconds: 1), createdBy: "root", lifetime: nil, account: "shop",
            networks: networks)
    }

    private var surging: [String] {
        self.mail.rig.queue.statistics.brake.surgingKeys(
            limit: 10, at: self.mail.now, in: self.mail.rig.queue.records
        ).map(\.key.id)
    }

    private func send(_ recipients: Int) {
        self.mail.send("shop", .of(recipients, .delivered), user: Self.user)
    }

    private func sendDaily(_ volumes: [Int]) {
        for volume in volumes {
            if volume > 0 { self.send(volume) }
            self.mail.pass(Self.day)
        }
    }

    @Test func `a key is reported and paused at its thresholds, also over a restart`() throws {
        self.sendDaily([10, 10, 10, 0, 0, 0, 0, 0])
        self.send(30)
        self.mail.pass(.seconds(120))
        self.send(19)
        #expect(self.surging.isEmpty)
        try self.mail.restart()
        self.send(1)
        #expect(self.surging == [Self.id])
        self.send(49)
        #expect(!self.mail.isPaused("shop"))
        self.send(1)
        #expect(self.mail.account("shop").pause?.reason.contains("100 recipients") == true)
        #expect(self.mail.account("shop").pause?.stream == nil)
        self.mail.resume("shop")
        self.send(100)
        #expect(self.surging.isEmpty && !self.mail.isPaused("shop"))
    }

    @Test(arguments: [
        [1, 1, 1, 1, 1, 1, 1, 200],
        [1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 200],
        [2, 2, 200, 2, 2, 2, 2, 2, 2, 210, 2, 2, 2, 2, 2, 2, 220],
        [200, 2, 2] + [Int](repeating: 0, count: 28) + [200],
        [1, 1, 1, 0, 0, 0, 0, 0, 19],
    ])
    func `new keys, regular mailings and small volumes are not reported`(volumes: [Int]) {
        for volume in volumes {
            self.sendDaily([volume])
            #expect(self.surging.isEmpty)
        }
    }

    @Test(arguments: [("root", false), ("idle (key PHCCCCCCCCCCCCCCCCCC)", true)])
    func `a key that a key has created has its account's history`(by: String, isJudged: Bool) {
        self.sendDaily([10, 10, 10, 0, 0, 0, 0, 0])
        let id = "PHBBBBBBBBBBBBBBBBBB"
        self.mail.store(
            APIKey(
                id: id, name: "new", role: "send", hash: [], secret: nil,
                createdAt: WallTime(milliseconds: 1), createdBy: by, lifetime: nil, account: "shop")
        )
        self.mail.send("shop", .of(49, .delivered), user: "new (key \(id))")
        #expect(self.surging.isEmpty)
        self.mail.send("shop", .of(1, .delivered), user: "new (key \(id))")
        #expect(self.surging == (isJudged ? [id] : []))
    }

    @Test func `a key that has lain unused is reported until it is revoked`() {
        // The rig writes a day's count only with the next mail, so the fifth day stores the fourth.
        self.sendDaily([50, 50, 50, 50, 50])
        self.mail.pass(Self.day * 100)
        self.send(20)
        #expect(self.surging == [Self.id])
        self.mail.store(Self.key().revoked(at: self.mail.now))
        #expect(self.surging.isEmpty)
    }

    @Test(arguments: [
        (Self.id, true), ("shop APP", true), (Self.user, true), ("Shop", false), ("key", false),
    ])
    func `a filter selects a key by its whole name or id`(wanted: String, matches: Bool) {
        var filter = QueueFilter()
        filter[.user] = wanted
        var mail = MailTraits()
        mail.user = Self.user
        #expect(filter.selector.matches(mail) == matches)
        mail.user = wanted
        #expect(filter.selector.matches(mail))
        mail.user = nil
        #expect(!filter.selector.matches(mail))
    }

    @Test func `a key's networks are stored, and exclude a client without an address`() throws {
        let networks = ["192.0.2.0/24", "2001:db8::/32"].compactMap { AddressRange($0) }
        let key = Self.key(networks: networks)
        let stored = try APIKey(key: key.key, value: key.value).networks
        #expect(stored.count == 2 && stored == networks)
        #expect(stored.permit(IPAddress("::ffff:192.0.2.7")))
        #expect(!stored.permit(IPAddress("192.0.3.7")) && !stored.permit(nil))
    }
}
