// AccountChangeTests.swift - the events of domains and pauses.

import Primitives
import Tables
import Testing

@testable import QueueModel

@Suite("Events of accounts") struct AccountChangeTests {
    @Test(arguments: [FeatureLevel.accountEvents - 1, FeatureLevel.accountEvents])
    func `each change of state is one event, from its level on`(level: UInt8) {
        let mail = ScreenedMail(level: level)
        let time = WallTime(milliseconds: 1)
        var domain = SigningDomain("shop.example", account: "shop")
        domain.keys = [
            SigningDomain.Key(
                selector: "a", kind: SigningDomain.Key.rsaKind, publicKey: [1],
                secret: Sealed(dataKey: 1, bytes: []), created: time)
        ]
        let steps: [(SigningDomain.Record, Bool)] = [
            (.missing, false), (.fits, true), (.missing, true), (.differs, true), (.differs, false),
        ]
        for (record, hasFitted) in steps {
            domain.keys[0].record = record
            domain.keys[0].hasFitted = hasFitted
            mail.change(domain)
        }
        var account = AccountRow(name: "shop", createdAt: time)
        for reason in ["first", "second"] {
            account.pause = AccountRow.Pause(reason: reason, by: "root", at: time)
            mail.change(account)
        }
        let all = [
            "domain_verified", "domain_lost record_gone", "domain_lost unverified",
            "account_paused first",
        ]
        let expected: [String] = level < FeatureLevel.accountEvents ? [] : all
        #expect(mail.events() == expected)
    }
}
