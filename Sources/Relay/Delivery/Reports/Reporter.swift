// Reporter.swift - composes a pending report (DSN), or waives it if nobody may receive it.
//
// Takes     leased reports; the original's body from the node.
// Gives     submitReport or waiveReport, once for each.
// Standard  RFC 5321 §6.1 (no report to the null sender), §4.5.5; RFC 3461 §6; RFC 3464.

import Logging
import MailPolicy
import NIOCore
import Networking
import NodeAPI
import Primitives
import QueueModel
import SMTP

/// Used on one loop.
struct Reporter {
    let leaseSource: any LeaseSource  // existential: see DeliveryLoop
    let loop: any EventLoop  // existential: see DeliveryLoop
    let routing: Routing
    let log: Logger

    func compose(_ leased: ReportWork) {
        guard let report = self.report(leased) else {
            self.log.debug(
                "report waived", metadata: ["id": "\(leased.id.message.text)"])
            self.leaseSource.waiveReport(leased.id)
            return
        }
        self.leaseSource.openBody(of: leased.id.message, on: self.loop) { result in
            switch result {
            case .success(let source):
                let fits =
                    report.ret != .headers && source.byteCount <= self.routing.reportMessageBytes
                let start = Original(parts: [source.head], bytes: source.head.readableBytes)
                self.read(source, start, wantsAll: fits) { self.submit(report, $0, leased) }
            case .failure:
                // Without the original the report still says what happened.
                self.submit(report, Original(parts: [], bytes: 0), leased)
            }
        }
    }

    /// As much of the original as was read.
    private struct Original {
        var parts: [ByteBuffer]
        var bytes: Int
        var isWhole = false
    }

    /// Reads the whole original, or enough for the header that the report returns. If a later part
    /// is corrupt, the header is still used.
    private func read(
        _ source: BodySource, _ original: Original, wantsAll: Bool,
        _ done: @escaping (Original) -> Void
    ) {
        source.next(on: self.loop) { result in
            var original = original
            guard case .success(let piece) = result else { return done(original) }
            original.parts.append(piece.bytes)
            original.bytes += piece.bytes.readableBytes
            original.isWhole = piece.isLast
            let isEnough = !wantsAll && original.bytes >= ReportComposer.Limit.headerBytes
            if piece.isLast || isEnough { return done(original) }
            self.read(source, original, wantsAll: wantsAll, done)
        }
    }

    /// Returns nil if nobody may receive the report.
    private func report(_ leased: ReportWork) -> DeliveryReport? {
        var lines = leased.content.lines.map { line in
            DeliveryReport.Line(
                recipient: line.recipient, action: Self.action(line.action),
                verdict: line.verdict.attributed, status: line.status)
        }
        let isIncoming = leased.original.isIncoming
        let toSender = leased.content.kind == .sender
        if isIncoming {
            lines = lines.hidingAliasTargets
        } else if toSender, leased.original.facts.has(.account) {
            lines = lines.hidingAliasTargets(of: leased.original)
        }
        for index in lines.indices where lines[index].recipient.domain.isEmpty {
            lines[index].recipient.address += "@\(self.routing.hostname)"
        }
        if toSender && leased.original.sender.isEmpty { return nil }
        let recipient = toSender ? leased.original.sender : self.routing.postmaster
        var report = DeliveryReport(
            host: self.routing.hostname, recipient: recipient, lines: lines,
            arrivedAt: leased.acceptedAt,
            madeAt: SystemClock.wallTime(), queueID: leased.id.message.text)
        report.audience = toSender ? .sender : .postmaster
        report.envid = leased.original.envid
        report.author = self.routing.table.reportAuthor
        // The content of incoming mail may be spam, and its sender may be forged.
        report.ret = isIncoming ? .headers : leased.original.ret
        report.waivesTLSPolicy = leased.original.waivesTLSPolicy
        report.retriesUntil = leased.expiresAt
        report.suppressedMessages = leased.suppressedMessages
        if isIncoming { Backscatter.removeFreeText(from: &report) }
        return report
    }

    private static func action(_ action: OwedReport.Action) -> DeliveryReport.Action {
        switch action {
        case .failed: .failed
        case .delayed: .delayed
        case .delivered: .delivered
        case .relayed: .relayed
        }
    }

    /// Returns false if an alias discards the report. A faulty alias sends it to the postmaster,
    /// unless the report is about incoming mail.
    private func applyAliases(to envelope: inout Envelope, _ leased: ReportWork) -> Bool {
        let address = envelope.recipients[0].address
        var facts: Logger.Metadata = ["id": "\(leased.id.message.text)", "to": "\(address)"]
        do {
            try self.routing.aliases?.apply(to: &envelope, hasCopies: false)
        } catch {
            facts["why"] = "\(error.reply.summary)"
            guard !leased.original.isIncoming else {
                self.log.notice("an alias fails: no report about incoming mail", metadata: facts)
                return false
            }
            self.log.warning("an alias fails: the postmaster gets the report", metadata: facts)
            envelope.recipients[0].address = "postmaster"
            return address == "postmaster" || self.applyAliases(to: &envelope, leased)
        }
        guard envelope.recipients.isEmpty else { return true }
        facts["why"] = "its recipient is discarded"
        self.log.notice("an alias drops a report", metadata: facts)
        return false
    }

    private func submit(
        _ report: DeliveryReport, _ original: Original, _ leased: ReportWork
    ) {
        let parts =
            leased.original.isIncoming ? [Backscatter.header(of: original.parts)] : original.parts
        let composed = ReportComposer.compose(
            report, original: parts,
            maxBytes: original.isWhole ? self.routing.reportMessageBytes : 0)
        // A bare `postmaster` is resolved with the settings in force at delivery time.
        let address =
            report.audience == .postmaster
            ? "postmaster" : self.routing.table.local.postmaster(report.recipient)
        let recipient = Recipient(address: address, notify: [.explicit, .never])
        var envelope = Envelope(
            sender: "", recipients: [recipient], eightBit: composed.eightBit, utf8: composed.utf8)
        envelope.isTrusted = true
        // The report quotes the original's header, with its subject.
        if leased.original.facts.has(.isNotKept) { envelope.facts[number: .isNotKept] = 1 }
        if leased.client.sender != nil { envelope.facts[number: .reportsOnClient] = 1 }
        let client = RouteClient(
            envelope, receivedFrom: "", bytes: UInt64(composed.content.readableBytes),
            isReport: true)
        envelope.waivesTLSPolicy = report.waivesTLSPolicy
        guard self.applyAliases(to: &envelope, leased) else {
            return self.leaseSource.waiveReport(leased.id)
        }
        let host = report.host
        let madeAt = report.madeAt
        self.leaseSource.submitReport(
            leased.id, envelope: envelope,
            destinations: envelope.recipients.map {
                self.routing.table.destination(for: $0, from: client)
            },
            content: composed.content
        ) { queueID in ReportComposer.head(queueID.text, host: host, at: madeAt) }
    }
}
