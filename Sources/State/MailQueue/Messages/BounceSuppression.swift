// BounceSuppression.swift - decides which refusals put an address on the suppression list.
//
// Rule      two "no such mailbox" at least `interval` apart, with no delivery between them. None
//           counts while the site refuses far more than usual: providers have had such outages.
// Late      a bounce by mail is such a refusal, and its message's delivery then does not count.
// Whose     mail of a managed account counts for that account's list alone. All mail together
//           tells whether a site has an outage.
// Limits    a refusal that finds its table full is no evidence.
// See       Tables/FirstBounce, Tables/SiteRefusals; Docs/Guides/Suppression.md.

import Primitives
import SMTP
import Tables

extension Verdict {
    /// RFC 3463 §3.8.
    private static let policySubject: UInt16 = 7

    /// The next host has blamed the address itself, and not us or the message.
    var saysNoSuchMailbox: Bool {
        self.kind == .failed && self.reply.code / 100 == 5 && self.replyClass == .badMailbox
            && self.scope == .recipient && self.reply.enhanced?.subject != Self.policySubject
    }
}

extension MailQueue {
    /// The name of the delivery's account, if that has a list of its own for bounces.
    func listOwner(of row: DeliveryRow) -> String? {
        guard self.entryLevel >= FeatureLevel.accountSuppression else { return nil }
        let sender = self.turns.senders[self.turns.lanes[row.lane].sender].sender
        return sender.isManaged ? sender.name : nil
    }

    /// Records the verdicts of an outcome that have just been accepted.
    ///
    /// - Parameter account: whose list they count for; nil for the operator's.
    mutating func recordBounces(
        _ lines: [Outcome.Line], of outcome: Outcome, slot: UInt32, for account: String?
    ) {
        let row = self.deliveries[slot]
        let site = outcome.facts[text: .site] ?? self.destinations[row.destination].name
        var decoded: Envelope?
        for line in lines {
            let isDelivered = line.verdict.kind != .failed && line.verdict.kind != .deferred
            if isDelivered { self.countDelivery(at: site) }
            guard isDelivered ? self.hasFirstBounces(account) : line.verdict.saysNoSuchMailbox
            else {
                continue
            }
            let envelope = decoded ?? self.messages[row.message].contents.envelope
            decoded = envelope
            let address = envelope.recipients[Int(line.recipient)].address
            if isDelivered {
                self.noteClearedBounce(
                    address, for: account, by: self.messages[row.message].queueID)
                self.clearBounce(address, for: account)
            } else if envelope.isTrusted, !self.isStopped(site) {
                // Strangers must not be able to put an address on the list.
                let entry = self.entry(
                    for: address, isAutomatic: true, reason: line.verdict.reply.summary)
                if let account {
                    self.recordRefusal(entry, at: site, for: account)
                } else {
                    self.recordRefusal(entry, at: site)
                }
            }
        }
    }

    /// A bounce counts like a refusal. Only mail of clients that may relay has a token.
    mutating func recordBounce(_ event: LateEvent) {
        let copy = event.copy
        let account = copy.account.managedName
        let domain = Suppression.name(String(Recipient(address: copy.address).domain))
        let site = copy.attempt[text: .site] ?? String(decoding: domain, as: UTF8.self)
        // Whatever its cause, the bounce shows that the delivery proved nothing.
        self.restoreClearedBounce(copy.address, for: account, by: copy.id)
        guard let verdict = event.verdict, verdict.saysNoSuchMailbox, !self.isStopped(site) else {
            return
        }
        let entry = self.entry(for: copy.address, isAutomatic: true, reason: verdict.reply.summary)
        guard let account else { return self.recordRefusal(entry, at: site) }
        self.recordRefusal(entry, at: site, for: account)
    }

    private mutating func noteClearedBounce(_ address: String, for account: String?, by id: QueueID)
    {
        guard self.entryLevel >= FeatureLevel.lateEvents else { return }
        let (table, key) =
            account.map { (AccountFirstBounce.table, AccountFirstBounce.key($0, address)) }
            ?? (FirstBounce.table, FirstBounce.key(address))
        guard let first = self.tables.info(in: table, key, at: self.time) else { return }
        let firstBounce = FirstBounce(
            hash: FirstBounce.hash(address), refusedAt: QueueTime(milliseconds: first.summary[0]))
        self.tables.put(
            ClearedBounce(
                account: account ?? "", firstBounce: firstBounce, message: ClearedBounce.hash(id),
                at: self.time
            ))
    }

    private mutating func restoreClearedBounce(
        _ address: String, for account: String?, by id: QueueID
    ) {
        let key = AccountFirstBounce.key(account ?? "", address)
        guard let known = self.tables.info(in: ClearedBounce.table, key, at: self.time),
            known.summary[1] == ClearedBounce.hash(id)
        else { return }
        self.tables.delete(from: ClearedBounce.table, key)
        let firstBounce = FirstBounce(
            hash: FirstBounce.hash(address), refusedAt: QueueTime(milliseconds: known.summary[0]))
        if let account {
            self.tables.put(AccountFirstBounce(account: account, firstBounce: firstBounce))
        } else {
            self.tables.put(firstBounce)
        }
    }

    private func hasFirstBounces(_ account: String?) -> Bool {
        if let account {
            return self.tables.count(of: AccountFirstBounce.table, owner: account) > 0
        }
        return self.usesTables
            ? self.tables.count(of: FirstBounce.table) > 0
            : self.legacy.suppressions.evidence.hasFirstBounces
    }

    private mutating func clearBounce(_ address: String, for account: String?) {
        if let account {
            let key = AccountFirstBounce.key(account, address)
            return self.tables.delete(from: AccountFirstBounce.table, key)
        }
        guard self.usesTables else { return self.legacy.suppressions.evidence.clearBounce(address) }
        self.tables.delete(from: FirstBounce.table, FirstBounce.key(address))
    }

    private mutating func countDelivery(at site: String) {
        guard self.usesTables else { return self.legacy.suppressions.evidence.delivered(at: site) }
        guard self.tables.count(of: SiteRefusals.table) > 0 else { return }
        let key = RowKey(number: SiteRefusals.hash(site))
        guard var row = self.tables.row(SiteRefusals.self, key, at: self.time) else { return }
        row.add(isRefusal: false)
        self.tables.put(row)
    }

    /// A site that refuses one of our addresses may tell the others that mailboxes are gone.
    private func isStopped(_ site: String) -> Bool {
        self.pace[site: site].contains { $0.stoppedSince != .zero && $0.forgetAt > self.time }
    }

    private mutating func recordRefusal(_ entry: Suppression, at site: String) {
        guard self.suppression(of: entry.address) == nil else { return }
        guard self.usesTables else { return self.legacy.suppressions.refused(entry, at: site) }
        guard let settings = self.suppressionSettings else { return }
        let firstBounce = FirstBounce(hash: FirstBounce.hash(entry.address), refusedAt: self.time)
        let isSecond = self.isSecondRefusal(
            firstBounce, at: site, interval: settings.policy.interval,
            since: settings.automaticSince)
        if isSecond, self.tables.put(entry) { self.clearBounce(entry.address, for: nil) }
    }

    private mutating func recordRefusal(_ entry: Suppression, at site: String, for account: String)
    {
        guard self.managedAccount(named: account)?.suppressesBadMailboxes == true,
            self.ownSuppression(of: entry.address, account: account, list: nil) == nil
        else { return }
        let firstBounce = FirstBounce(hash: FirstBounce.hash(entry.address), refusedAt: self.time)
        let isSecond = self.isSecondRefusal(
            AccountFirstBounce(account: account, firstBounce: firstBounce), at: site,
            interval: self.accountsInterval, since: .zero)
        let row = AccountSuppression(entry, account: account, scope: .allMail, cause: .bounce)
        if isSecond, self.tables.put(row) { self.clearBounce(entry.address, for: account) }
    }

    /// Records the refusal.
    ///
    /// - Parameters:
    ///   - firstBounce: the row to keep if it is the first. Its summary is the time.
    ///   - since: earlier refusals are no evidence.
    private mutating func isSecondRefusal<Row: TableRow>(
        _ firstBounce: Row, at name: String, interval: Duration, since: QueueTime
    ) -> Bool {
        let (now, hash) = (self.time, SiteRefusals.hash(name))
        var site = SiteRefusals(hash: hash, refusedAt: now)
        if let known = self.tables.row(SiteRefusals.self, site.key, at: now),
            known.refusedAt >= since
        {
            (site.recent, site.usual) = (known.recent, known.usual)
        }
        let first = self.tables.info(in: Row.table, firstBounce.key, at: now)
            .map { QueueTime(milliseconds: $0.summary[0]) }
            .flatMap { $0 >= since ? $0 : nil }
        let isSecond = first.map { now - $0 >= interval } ?? false
        // Much mail to one dead address says nothing about its site.
        if first == nil || isSecond { site.add(isRefusal: true) }
        guard self.tables.put(site), !site.isSurging else { return false }
        if first == nil { self.tables.put(firstBounce) }
        return isSecond
    }
}
