// CertificateRenewalTests.swift - when the cluster asks its CA, and what it makes of the answers.

import Networking
import NodeAPI
import OpenSSL
import Primitives
import QueueModel
import Settings
import TableSamples
import Tables
import Testing

@testable import Operations

@Suite("Certificate renewal") struct CertificateRenewalTests {
    private static let start = WallTime(milliseconds: 1_800_000_000_000)
    private static let day = Duration.seconds(86_400)
    private static let name = "mail.example.com"

    private func issue(lifetime: Duration) throws -> IssuedCertificate {
        let authority = try CertificateAuthority.make(
            name: "CA", validity: .years(1, from: Self.start))
        return try CertificateAuthority.issue(
            by: authority, name: Self.name, hosts: [Self.name],
            validity: .init(from: Self.start, until: Self.start + lifetime))
    }

    /// - Parameter lifetime: nil leaves the row without a certificate.
    private func row(_ id: String = "id", lifetime: Duration? = nil) throws -> ACMECertificate {
        var row = ACMECertificate(id: id, directory: "https://ca.invalid/", names: [Self.name])
        var dice = Generator(seed: 1)
        row.issued = try lifetime.map {
            .init(
                chain: try self.issue(lifetime: $0).certificate, key: .sample(&dice),
                obtainedAt: Self.start, renewAt: Self.start)
        }
        return row
    }

    /// The seconds between attempts that all fail in this way.
    private func waits(_ row: ACMECertificate, _ failure: ACMEFailure, count: Int) -> [Int64] {
        var row = row
        var now = Self.start
        return (0..<count).map { _ in
            RenewalSchedule.begin(&row, attempt: 1, at: now)
            RenewalSchedule.fail(&row, failure, at: now)
            let wait = RenewalSchedule.nextAttempt(row) - now
            now = now + wait
            return wait.components.seconds
        }
    }

    @Test func `refusals stay below five an hour, and outages are retried sooner`() throws {
        let refusal = ACMEFailure(reason: "no", isRefusal: true)
        let refused = self.waits(try self.row(), refusal, count: 100)
        #expect(refused.prefix(6) == [60, 240, 960, 3840, 15_360, 21_600])
        #expect(refused.last == 21_600)
        let down = self.waits(try self.row(), ACMEFailure(reason: "down"), count: 100)
        #expect(down.prefix(3) == [5, 10, 20] && down.last == 3600)
        #expect(self.waits(try self.row(lifetime: Self.day), refusal, count: 9).last == 3600)
    }

    @Test func `the CA's wait wins over a shorter back-off, up to a week`() throws {
        for (asked, wait) in [(Self.day, 86_400), (Self.day * 900, 7 * 86_400), (.zero, 5)] {
            let failure = ACMEFailure(reason: "wait", retryAfter: asked)
            #expect(self.waits(try self.row(), failure, count: 1) == [Int64(wait)])
        }
    }

    @Test func `attempts that never end back off too`() throws {
        var row = try self.row()
        for _ in 0..<4 { RenewalSchedule.begin(&row, attempt: 1, at: Self.start) }
        #expect(RenewalSchedule.nextAttempt(row) == Self.start + .seconds(40))
    }

    @Test func `an outage keeps the order, and no failure drops the certificate`() throws {
        var row = try self.row(lifetime: Self.day)
        let issued = try #require(row.issued)
        row.order = .init(url: "https://ca.invalid/1", key: issued.key)
        RenewalSchedule.fail(&row, ACMEFailure(reason: "down"), at: Self.start)
        #expect(row.order != nil)
        RenewalSchedule.fail(&row, ACMEFailure(reason: "no", isRefusal: true), at: Self.start)
        #expect(row.order == nil && row.issued == issued)
    }

    @Test(arguments: [(90, 58, 60), (45, 29, 30), (6, 2, 3)])
    func `renewal comes after a share of the lifetime`(days: Int, from: Int, to: Int) throws {
        let info = try CertificateInfo(pem: self.issue(lifetime: Self.day * days).certificate)
        let time = RenewalSchedule.renewalTime(of: info, obtainedAt: Self.start, window: nil)
        #expect((Self.day * from...Self.day * to).contains(time - Self.start))
    }

    @Test func `the CA's window is followed unless it would cause an expiry or a loop`() throws {
        let info = try CertificateInfo(pem: self.issue(lifetime: Self.day * 90).certificate)
        func age(inWindowFrom day: Int) -> Duration {
            let first = Self.start + Self.day * day
            let window = first..<first + Self.day
            return RenewalSchedule.renewalTime(of: info, obtainedAt: Self.start, window: window)
                - Self.start
        }
        #expect((Self.day * 10..<Self.day * 11).contains(age(inWindowFrom: 10)))
        #expect(age(inWindowFrom: 200) == Self.day * 75)
        #expect(age(inWindowFrom: -5) == .seconds(3600))
    }

    @Test func `the earlier certificate serves until the wanted one has arrived`() throws {
        let old = try self.row("old", lifetime: Self.day * 9)
        let new = try self.row("new", lifetime: Self.day)
        func served(_ rows: [ACMECertificate], days: Int = 0) -> String? {
            ACMECertificate.served(among: rows, wanted: "new", at: Self.start + Self.day * days)?.id
        }
        #expect(served([old, try self.row("new")]) == "old")
        #expect(served([old, new]) == "new")
        #expect(served([old, new], days: 2) == "old")
        #expect(served([old, new], days: 10) == "new")
        let mistakes = try (0..<7).map { try self.row("typo \($0)") }
        #expect(ACMECertificate.surplus(among: mistakes).isEmpty)
        #expect(ACMECertificate.surplus(among: mistakes + [old]).map(\.issued) == [nil])
    }

    @Test(arguments: [-2, 2])
    func `a clock that is behind causes no new order, and an expiry does`(days: Int) throws {
        let good = try self.issue(lifetime: Self.day)
        let failure = #expect(throws: ACMEFailure.self) {
            try ACMEAttempt.check(
                Array(good.certificate.utf8), key: good.key, names: [Self.name],
                Self.start + Self.day * days)
        }
        #expect(failure?.isRefusal == (days > 0))
    }

    @Test func `an unusable certificate is refused with its flaw`() throws {
        let good = try self.issue(lifetime: Self.day)
        func flaw(_ body: String, key: String, name: String = Self.name, days: Int = 0) -> String {
            do {
                _ = try ACMEAttempt.check(
                    Array(body.utf8), key: key, names: [name], Self.start + Self.day * days)
                return ""
            } catch {
                return error.reason
            }
        }
        let other = try self.issue(lifetime: Self.day).key
        #expect(flaw(good.certificate, key: good.key).isEmpty)
        #expect(flaw(good.certificate, key: other).contains("another key"))
        #expect(flaw("<html>", key: good.key).contains("cannot be read"))
        #expect(flaw(good.certificate, key: good.key, name: "b.example").contains("lacks the name"))
        #expect(flaw(good.certificate, key: good.key, days: 2).contains("clock"))
    }

    @Test func `the status quotes the CA without its control characters`() throws {
        let problem = #"{"type":"urn:ietf:params:acme:error:rateLimited","detail":"too\u001bmany"}"#
        let failure = ACMEClient.failure(
            .init(.init(status: 429, mediaType: "", body: Array(problem.utf8), retryAfter: "7200")))
        var row = try self.row()
        RenewalSchedule.fail(&row, failure, at: Self.start)
        var settings = Settings.ACME()
        settings.names = [Self.name]
        settings.agree = true
        let symptom = try #require(CertificateService.symptoms(settings, row).first)
        #expect(symptom.sentence.hasSuffix("the CA answers 429: rateLimited: too many"))
        #expect(symptom.remedy.hasSuffix((Self.start + .seconds(7200)).rfc3339))
    }
}
