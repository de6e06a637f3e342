// NodeReports.swift - hands leased reports to Delivery, a few at a time.
//
// A report needs no network until it is queued. If an operator bounces 100,000 messages, a single
// node would therefore always have a task ready, and its loop would never look at its sockets.
//
// See       Slices.swift.

import DequeModule
import MailQueue
import NodeAPI
import Primitives
import QueueModel
import Replication

extension Node {
    /// Composing and storing this many reports takes a few milliseconds.
    private static let reportsPerSlice = 16

    func handOut(_ report: ReportID) {
        guard !self.holdBack(.report(report)) else { return }
        self.leasedReports.append(report)
        if self.leasedReports.count == 1 { self.context.slices.add { self.handOutReports() } }
    }

    private func handOutReports() {
        let reports = Array(self.leasedReports.prefix(Self.reportsPerSlice))
        self.leasedReports.removeFirst(reports.count)
        if !self.leasedReports.isEmpty { self.context.slices.add { self.handOutReports() } }
        let work = self.context.read { machine in
            reports.filter { machine.queue.roster.isLeased($0, to: machine.session) }
                .compactMap(machine.queue.reportWork)
        }
        guard let consumer = self.context.consumer else { return }
        self.hand(work.map(LeasedWork.report), to: consumer)
    }
}
