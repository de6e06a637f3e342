// AddressReports.swift - finds the queued reports that name some people, and drops them.
//
// Rule      a bounce or a delay notice is dropped only if it is about nobody else. Otherwise its
//           recipient would never learn what has become of the mail for the others.
// See       Docs/Internals/Storage.md#erasing-an-address.

import Cluster
import Directories
import History
import MailQueue
import Networking
import NodeAPI
import Primitives
import QueueModel
import ReportReader
import Tenants

struct QueuedReports {
    /// Reports that are about the people alone.
    var exclusive: [PersonalMail] = []
    /// Reports that name one of the people, but are owed for somebody else too.
    var shared: [PersonalMail] = []
    /// The number of reports that could not be read in time.
    var unread = 0
}

extension AddressService {
    /// The time for those reports of which the history does not say that they are the people's.
    private static let reportSearchTime = Duration.seconds(3)
    /// A report names its recipients before it quotes the message.
    private static let reportBytesMax = 256 << 10
    /// The list of a report with more recipients may go on after `reportBytesMax`.
    private static let reportRecipientsMax = 100

    func reports(naming people: People, in queued: PersonalQueue, _ survey: AddressSurvey) async
        -> QueuedReports
    {
        // Only a report on a customer's mail says whose it is.
        let isCustomer =
            people.isConfined || people.account.flatMap { self.accounts.row($0)?.isOwn } == false
        let reports = queued.reports.filter {
            $0.account.map(people.covers(account:)) ?? !isCustomer
        }
        let known = Set(survey.findings.flatMap(\.history.reports))
        let end = SystemClock.bootTime() + Self.reportSearchTime
        var found = QueuedReports()
        for report in reports.reversed() {
            guard known.contains(report.id) || SystemClock.bootTime() < end else {
                found.unread += 1
                continue
            }
            do {
                let source = try await self.node.openBody(of: report.id)
                let text = try await self.search.start(of: source) {
                    $0.count >= Self.reportBytesMax
                }
                guard !people.mentioned(in: text).isEmpty else { continue }
                // A customer must not confirm a guess at an address in the next host's reply.
                if people.isConfined,
                    people.indexes(of: ReportReading(text).recipients.map { $0.address }).isEmpty
                {
                    continue
                }
                let isInScope =
                    people.account == nil || report.account != nil || known.contains(report.id)
                if isInScope, Self.isOnlyAbout(people, ReportReading(text)) {
                    found.exclusive.append(report)
                } else {
                    found.shared.append(report)
                }
            } catch {
                let waits = await self.node.peek { queue, _ in queue.core.contains(report.id) }
                if waits { found.unread += 1 }
            }
        }
        return found
    }

    private static func isOnlyAbout(_ people: People, _ report: ReportReading) -> Bool {
        report.isStandard && (1...Self.reportRecipientsMax).contains(report.recipients.count)
            && report.recipients.allSatisfy {
                !people.indexes(of: [$0.address, $0.finalAddress ?? ""]).isEmpty
            }
    }

    /// Waits for the attempts that are under way.
    func drop(reports: [PersonalMail]) async throws {
        try await AttemptWait().finish(reports.map(\.id)) { ids in
            var waiting: [QueueID] = []
            for some in ids.slices(of: ErasureStep.messagesMax) {
                let deliveries = try await self.deliveries(of: some)
                for part in deliveries.slices(of: QueueAction.itemsMax) {
                    let drop = QueueAction(
                        verb: .drop, deliveries: part, reason: "erased", by: "address erase")
                    _ = try await self.node.propose(.admin(drop))
                }
                waiting += Set(try await self.deliveries(of: some).map(\.message)).sorted()
            }
            return waiting
        }
    }

    private func deliveries(of ids: [QueueID]) async throws -> [DeliveryID] {
        try await self.node.read { queue, _ in
            var found: [DeliveryID] = []
            for id in ids { found += MailListing.view(id, in: queue)?.deliveries.map(\.id) ?? [] }
            return found
        }
    }
}
