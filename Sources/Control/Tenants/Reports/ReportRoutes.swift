// ReportRoutes.swift - lists, shows and deletes reports for review.

import API
import Cluster
import Directories
package import HTTPServer
import Logging
import NodeAPI
import Primitives
package import QueueModel
import Tables

extension RouteList<ReportService> {
    package static var reports: Self {
        var routes = Self()
        routes.add(API.listReports) { service, _, input in
            let account = input.query.account?.lowercased()
            var answer = ReportsDocument()
            answer.reports = try await service.newestReports().map(ReportDocument.init)
                .filter { account == nil || $0.account?.lowercased() == account }
            if let account, answer.reports.isEmpty { try await service.accounts.require(account) }
            return answer
        }
        routes.add(API.showReport) { service, call, input in
            let report = try await service.reportForReview(input.parameters)
            var answer = ReportDocument(report)
            let content = try await service.node.tables.row(ReportForReviewContent.self, report.key)
            answer.content = Base64.text(content?.row.bytes ?? [])
            await call.audit("content read", ["report": "\(answer.id)"])
            return answer
        }
        routes.add(API.dropReports) { service, call, input in
            let path = input.parameters
            let reports =
                try await path.id == ReportPath.all
                ? service.newestReports() : [service.reportForReview(path)]
            try await service.drop(reports)
            await call.audit(
                "kept reports dropped", ["id": "\(path.id)", "count": "\(reports.count)"])
            var answer = DroppedReportsDocument()
            answer.dropped = reports.count
            return answer
        }
        return routes
    }
}

extension ReportService {
    /// The newest first.
    fileprivate func newestReports() async throws -> [ReportForReview] {
        await self.node.readBarrierIfClustered()
        return try await self.reportsForReview()
            .sorted { ($0.receivedAt, $0.id) > ($1.receivedAt, $1.id) }
    }

    fileprivate func reportForReview(_ path: ReportPath) async throws -> ReportForReview {
        let id = Base32.value(path.id.uppercased().utf8)
        guard let report = try await self.newestReports().first(where: { $0.id == id }) else {
            throw APIError(.noSuchReport, "no kept report has this id")
        }
        return report
    }
}

extension ReportDocument {
    package init(_ report: ReportForReview) {
        self.init()
        (self.id, self.time) = (Base32.text(report.id), report.receivedAt.rfc3339)
        (self.cause, self.kind, self.from) = (report.cause.label, report.kind, report.sender)
        (self.client, self.size) = (report.client.nilIfEmpty, Int(clamping: report.bytes))
        self.account = report.pool == ReportForReview.strangers ? nil : report.pool.nilIfEmpty
        (self.message, self.recipient) = (report.message.nilIfEmpty, report.recipient.nilIfEmpty)
    }
}
