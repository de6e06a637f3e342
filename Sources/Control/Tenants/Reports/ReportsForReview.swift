// ReportsForReview.swift - stores, lists and drops returned mail that a person should read.
//
// See       MailQueue's ReportForReview, for the limits.

package import Cluster
import MailQueue
import NodeAPI
package import QueueModel
import Tables

extension ReportService {
    /// In the order of their keys.
    package func reportsForReview() async throws(NodeError) -> [ReportForReview] {
        try await self.node.lastKnownRows(ReportForReview.self).all()
    }

    func isStored(_ report: ReportForReview) async -> Bool {
        await self.node.peek {
            $0.records.tables.info(in: ReportForReview.table, report.key, at: $1) != nil
        }
    }

    func keep(_ report: ReportForReview, _ content: [UInt8]) async throws(NodeError) {
        let displaced = ReportForReview.displaced(
            from: try await self.reportsForReview(), byOneIn: report.pool)
        var batch = Self.deletion(of: displaced)
        batch.put(report, if: .absent, else: .skip)
        batch.put(ReportForReviewContent(of: report, content), if: .absent, else: .skip)
        try await self.node.tables.commit(batch)
    }

    package func drop(_ reports: [ReportForReview]) async throws(NodeError) {
        for some in reports.slices(of: ReportForReview.Limit.pool) {
            try await self.node.tables.commit(Self.deletion(of: some))
        }
    }

    private static func deletion(of reports: [ReportForReview]) -> TableBatch {
        var batch = TableBatch()
        for report in reports {
            batch.delete(ReportForReview.self, report.key)
            batch.delete(ReportForReviewContent.self, report.key)
        }
        return batch
    }
}
