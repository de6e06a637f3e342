// ReportRoutes.swift - lists, shows and deletes kept reports; replaces the secret of tokens.

import API
import Cluster
import Logging
import MailQueue
import Operations
import Primitives
import Tables

extension RouteList<OperatorService> {
    mutating func addReports() {
        self.add(API.listReports) { call, input in
            let account = input.query.account?.lowercased()
            var answer = ReportsDocument()
            answer.reports = try await call.keptReports().map(ReportDocument.init)
                .filter { account == nil || $0.account?.lowercased() == account }
            if let account, answer.reports.isEmpty { try await call.node.requireAccount(account) }
            return answer
        }
        self.add(API.showReport) { call, input in
            let report = try await call.keptReport(input.parameters)
            var answer = ReportDocument(report)
            let content = try await call.node.tables.row(KeptReportContent.self, report.key)
            answer.content = Base64.text(content?.row.bytes ?? [])
            return answer
        }
        self.add(API.dropReports) { call, input in
            let path = input.parameters
            let reports =
                try await path.id == ReportPath.all ? call.keptReports() : [call.keptReport(path)]
            try await call.node.drop(reports)
            await call.audit(
                "kept reports dropped", ["id": "\(path.id)", "count": "\(reports.count)"])
            var answer = DroppedReportsDocument()
            answer.dropped = reports.count
            return answer
        }
        self.add(API.rotateFeedbackSecret) { call, input in
            let links = input.body.includesLinks
            try await call.audit("secret of tokens replaced", ["links": "\(links)"]) { row in
                try await call.node.rotateMarkSecret(includingLinks: links, audit: row)
            }
            var answer = FeedbackRotationDocument()
            answer.includesLinks = links
            return answer
        }
    }
}

extension Call<OperatorService> {
    /// The newest first.
    fileprivate func keptReports() async throws -> [KeptReport] {
        if self.node.node.isClustered { _ = await self.node.node.catchUpBriefly() }
        return try await self.node.keptReports()
            .sorted { ($0.receivedAt, $0.id) > ($1.receivedAt, $1.id) }
    }

    fileprivate func keptReport(_ path: ReportPath) async throws -> KeptReport {
        let id = Base32.value(path.id.uppercased().utf8)
        guard let report = try await self.keptReports().first(where: { $0.id == id }) else {
            throw APIError(.noSuchReport, "no kept report has this id")
        }
        return report
    }
}

extension ReportDocument {
    fileprivate init(_ report: KeptReport) {
        func known(_ text: String) -> String? { text.isEmpty ? nil : text }
        self.init()
        (self.id, self.time) = (Base32.text(report.id), report.receivedAt.rfc3339)
        (self.cause, self.kind, self.from) = (report.cause.label, report.kind, report.sender)
        (self.client, self.size) = (known(report.client), Int(clamping: report.bytes))
        self.account = report.pool == KeptReport.strangers ? nil : known(report.pool)
        (self.message, self.recipient) = (known(report.message), known(report.recipient))
    }
}
