// KeptReports.swift - keeps, lists and drops mail that came back and that a person should read.
//
// See       MailQueue's KeptReport, for the limits.

package import Cluster
package import MailQueue
import Tables

extension ReportService {
    /// In the order of their keys.
    package func keptReports() async throws(NodeError) -> [KeptReport] {
        let view = try await self.node.readLastKnown {
            $0.tables.view(of: KeptReport.table, at: $1)
        }
        return ResidentRows<KeptReport>(view).all()
    }

    func isKept(_ report: KeptReport) async -> Bool {
        await self.node.peek { $0.tables.info(in: KeptReport.table, report.key, at: $1) != nil }
    }

    func keep(_ report: KeptReport, _ content: [UInt8]) async throws(NodeError) {
        let displaced = KeptReport.displaced(
            from: try await self.keptReports(), byOneIn: report.pool)
        var batch = Self.deletion(of: displaced)
        batch.put(report, if: .absent, else: .skip)
        batch.put(KeptReportContent(of: report, content), if: .absent, else: .skip)
        try await self.node.tables.commit(batch)
    }

    package func drop(_ reports: [KeptReport]) async throws(NodeError) {
        for start in stride(from: 0, to: reports.count, by: KeptReport.Limit.pool) {
            let some = reports[start...].prefix(KeptReport.Limit.pool)
            try await self.node.tables.commit(Self.deletion(of: Array(some)))
        }
    }

    private static func deletion(of reports: [KeptReport]) -> TableBatch {
        var batch = TableBatch()
        for report in reports {
            batch.delete(KeptReport.self, report.key)
            batch.delete(KeptReportContent.self, report.key)
        }
        return batch
    }
}
