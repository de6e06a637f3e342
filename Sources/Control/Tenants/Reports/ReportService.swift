// ReportService.swift - processes the bounces and complaints that arrive by mail.
//
// Such a "report" can reach any node, any number of times, and must cause at most one event. A
// token in its address, or in the header that it returns, identifies the "copy": one message as
// sent to one recipient. Before the client gets its 250, the service:
//
// 1. parses the report on a dedicated thread;
// 2. finds the token's copy in the history, or else from the report's content;
// 3. commits the event, which `LateEvents` applies, and which may suppress the address;
// 4. stores the report for review if it is in doubt, or has no valid token;
// 5. tells admission whether to forward the report to the original sender.
//
// A repeated step has no second effect. For example, a node crashes after step 3, and the client
// sends the report to another node. That node finds the event already counted, and completes the
// remaining steps. Beyond `Limit` or `ReportSlots`, the client gets 451.
//
// See       ReportPlan (what a report does); Docs/Internals/History.md#reports.

package import Cluster
package import Directories
import Feedback
import History
import Logging
import MailQueue
import Metrics
package import NIOCore
import Networking
package import NodeAPI
import Primitives
import QueueModel
import ReportReader
package import SMTP
import Settings
import Synchronization

package final class ReportService: ReportIntake {
    enum Limit {
        /// This node stores at most this many reports without a valid token in each `period`.
        static let strangers = 60
        static let period = Duration.seconds(60)
    }

    private enum Result: String, CaseIterable {
        case bounced, complained, repeated, kept, other, deferred
    }

    private struct Load {
        var places = ReportSlots()
        var strangers = 0
        var periodEnd = Instant(nanoseconds: 0)
    }

    private struct Later: Error {
        var reason: String
    }

    /// In a domain that has mailboxes too, a shorter local part is no damaged token.
    static let tokenLikeBytes = 36

    /// A crafted report can take long to parse. Mail to the complaints' address needs no token, so
    /// it has a separate thread, and cannot delay bounces.
    private static let returnedReader = DedicatedThreads(count: 1)
    private static let complaintsReader = DedicatedThreads(count: 1)

    let node: NodeAccess
    let accounts: ClusterAccounts
    private let feedback: FeedbackService
    private let load = Mutex(Load())
    private let counters = Dictionary(
        uniqueKeysWithValues: Result.allCases.map {
            (
                $0,
                Counter(
                    label: "posthouse_incoming_reports_total", dimensions: [("result", "\($0)")])
            )
        })

    package init(_ node: NodeAccess, accounts: ClusterAccounts, feedback: FeedbackService) {
        self.node = node
        self.accounts = accounts
        self.feedback = feedback
    }

    private var tokens: ReportTokens { self.feedback.tokens }

    package var bytesMax: Int { ReportReading.Limit.messageBytes }

    package func meaning(of recipient: Recipient, isServed: () -> Bool) -> ReportAddress {
        Self.meaning(of: recipient, self.tokens.settings, isServed: isServed) {
            self.tokens.find(inAddress: recipient.address)
        }
    }

    /// - Parameter token: judges the local part; nil if it is taken to be valid without a check.
    static func meaning(
        of recipient: Recipient, _ settings: Settings.Feedback, isServed: () -> Bool,
        token: () -> TokenFinding?
    ) -> ReportAddress {
        let domain = recipient.domain
        let isOperators = settings.isReturnDomain(domain)
        guard isOperators || settings.isOn && domain.hasPrefix(FeedbackOptions.ownDomainPrefix)
        else {
            return .other
        }
        let local = recipient.local.lowercased()
        if isOperators {
            if local == settings.complaints, domain == settings.domain { return .complaints }
            if local == "postmaster" || local == "abuse" {
                return isServed() ? .other : .postmaster
            }
        }
        guard let finding = token() else { return .returnPath }
        switch finding {
        case .valid: return .returnPath
        case .absent: return .other
        case .expired: return .refused(Self.refusal("This return address has expired"))
        case .forged where local.utf8.count < Self.tokenLikeBytes && isServed(),
            .notYet where local.utf8.count < Self.tokenLikeBytes && isServed():
            return .other
        case .forged: return .refused(Self.refusal("No such return address"))
        case .notYet: return .refused(Self.later("the node is starting"))
        }
    }

    private static func refusal(_ text: String) -> Reply { Reply(550, EnhancedCode(5, 1, 1), text) }

    private static func later(_ reason: String) -> Reply {
        Reply(451, EnhancedCode(4, 3, 2), "Cannot take the report: \(reason); try again later")
    }

    package func take(
        _ report: IncomingReport, on loop: any EventLoop, answer: @escaping (ReportVerdict) -> Void
    ) {
        let bound = NIOLoopBound(answer, eventLoop: loop)
        Task {
            let verdict: ReportVerdict
            do {
                verdict = try await self.take(report)
            } catch {
                self.counters[.deferred]?.increment()
                verdict = .refused(
                    Self.later((error as? Later)?.reason ?? "the queue is not ready"))
            }
            loop.execute { bound.value(verdict) }
        }
    }

    private func take(_ report: IncomingReport) async throws -> ReportVerdict {
        let local = Recipient(address: report.address).local.lowercased()
        let isAtReturnPath = local != self.tokens.settings.complaints
        let claims = ReportSlots.claims(of: report.client, token: isAtReturnPath ? local : nil)
        guard self.load.withLock({ $0.places.take(claims) }) else {
            throw Later(reason: "too many at once")
        }
        defer { self.load.withLock { $0.places.release(claims) } }
        let reader = isAtReturnPath ? Self.returnedReader : Self.complaintsReader
        let reading = await reader.run { ReportReading(report.start) }
        var finding = self.tokens.find(inAddress: report.address)
        if !isAtReturnPath {
            finding = self.tokens.find(inFields: reading.returned(ReportToken.fieldName))
            if finding == .absent || finding == .forged, let sender = reading.returnedSender {
                finding = self.tokens.find(inAddress: sender.lowercased())
            }
        }
        switch finding {
        case .valid(let token): return try await self.take(report, reading, token, isAtReturnPath)
        case .notYet: throw Later(reason: "the node is starting")
        case .absent, .forged, .expired:
            let id = ReportReading.digest(ofBodyIn: report.start)
            let isNew = try await self.keep(report, reading, .noToken, id: id, about: nil)
            self.note(isNew ? .kept : .repeated, report, reading, nil)
            return .taken(nil)
        }
    }

    private func take(
        _ report: IncomingReport, _ reading: ReportReading, _ token: ReportToken,
        _ isAtReturnPath: Bool
    ) async throws -> ReportVerdict {
        // All bounces of a forwarded copy count as the same one, so its sender gets one report.
        let isForwarded = token.accountHash == self.tokens.key?.hash(of: .forwarding)
        let passed = ForwardedReport(
            reference: token.reference, digest: isForwarded ? 0 : reading.digest(of: report.start),
            isFailure: isForwarded || reading.kind == .failed)
        // What this node has applied is committed, so a repeat needs no lookup and no entry.
        let (hasCounted, standing) = try await self.node.read { queue, _ in
            let kind: EventKind = reading.isComplaint ? .complained : .bounced
            return (
                queue.records.hasCounted(kind, of: token.reference),
                passed.standing(in: queue.records)
            )
        }
        if reading.isComplaint ? hasCounted : standing == .repeated {
            self.note(.repeated, report, reading, nil)
            return .taken(token.message)
        }
        var found = try await self.copy(of: token, reading)
        if found == nil {
            // The account may be so new that this node has not heard of it.
            guard await self.node.sharedReadBarrier() else {
                throw Later(reason: "the node is catching up")
            }
            found = try await self.copy(of: token, reading)
        }
        guard let copy = found else {
            self.note(.other, report, reading, nil)
            return .taken(token.message)
        }
        var plan = ReportPlan(
            reading, about: copy, isAtReturnPath: isAtReturnPath,
            wantsMail: self.tokens.forwardsBounces(to: copy.account))
        var result = Result.other
        if let event = plan.event {
            let isNew = hasCounted ? false : try await self.feedback.commit(event)
            result = !isNew ? .repeated : event.kind == .bounced ? .bounced : .complained
        }
        if plan.isPassedOn, standing == .tooMany { plan.doubt = .tooMany }
        if let cause = plan.doubt,
            try await self.keep(report, reading, cause, id: copy.reference, about: copy),
            result == .other
        {
            result = .kept
        }
        self.note(result, report, reading, copy)
        guard plan.isPassedOn, case .new = standing else { return .taken(copy.id) }
        if plan.isReplaced {
            guard let verdict = plan.event?.verdict else { return .taken(copy.id) }
            return .replace(ForwardingBounce(of: copy, verdict, facts: passed.facts))
        }
        var facts = passed.facts
        if let name = copy.account.customerName { facts[text: .reportsOnAccount] = name }
        return .passOn(to: copy.sender, facts)
    }

    /// Returns nil if the copy cannot be identified, or if its account has been deleted.
    private func copy(of token: ReportToken, _ reading: ReportReading) async throws -> SentCopy? {
        let tokens = self.tokens
        var copy = try await self.feedback.lookUp(
            SentCopy(token, nil), sentAround: token.issuedAt
        ) {
            let account: AccountID = $0.message.isIncoming ? .forwarding : $0.message.account
            return tokens.fits(token, address: $0.address, of: account)
        }
        if copy == nil {
            let named = reading.recipients.flatMap {
                [$0.address] + [$0.finalAddress].compactMap(\.self)
            }
            copy = tokens.addressee(
                of: token, fields: reading.returned(ReportToken.fieldName), addresses: named
            ).map { SentCopy(token, $0) }
        }
        guard let copy, copy.account.isCustomer else { return copy }
        return self.accounts.row(copy.account.name)?.id == copy.account ? copy : nil
    }

    /// Stores the report for review, or returns false if it is already stored. Each copy has at
    /// most one row, so one token cannot fill the store.
    private func keep(
        _ report: IncomingReport, _ reading: ReportReading, _ cause: ReportForReview.Cause,
        id: UInt64,
        about copy: SentCopy?
    ) async throws -> Bool {
        // Reports about forwarded mail must not displace those about the operator's own mail.
        let owner = copy?.message.isIncoming == true ? nil : copy?.account.name
        var row = ReportForReview(
            pool: owner ?? ReportForReview.strangers, id: id, cause: cause,
            receivedAt: SystemClock.wallTime())
        guard await !self.isStored(row) else { return false }
        guard copy != nil || self.admitsStranger() else {
            throw Later(reason: "too many match no message")
        }
        (row.bytes, row.kind, row.sender) = (report.bytes, reading.kind.rawValue, report.sender)
        row.client = report.client?.description ?? ""
        (row.message, row.recipient) = (copy?.id.text ?? "", copy?.address ?? "")
        try await self.keep(row, report.start)
        return true
    }

    private func admitsStranger() -> Bool {
        let now = SystemClock.bootTime()
        return self.load.withLock { load in
            if now >= load.periodEnd { (load.strangers, load.periodEnd) = (0, now + Limit.period) }
            load.strangers += 1
            return load.strangers <= Limit.strangers
        }
    }

    private func note(
        _ result: Result, _ report: IncomingReport, _ reading: ReportReading, _ copy: SentCopy?
    ) {
        self.counters[result]?.increment()
        var facts: Logger.Metadata = ["result": "\(result)", "kind": "\(reading.kind.rawValue)"]
        facts["id"] = copy.map { .string($0.id.text) }
        facts["to"] = copy.map { .string($0.address) }
        facts["client"] = report.client.map { .string($0.description) }
        // Anybody can cause any number of the others.
        let level: Logger.Level = result == .repeated || result == .other ? .debug : .info
        self.node.logger.log(level: level, "report taken", metadata: facts)
    }
}
