// DropPickup.swift - moves mail from the drop folder into the queue.
//
// Order     commit, THEN remove the file. A crash in between sends the message twice.
// Refusals  of the message: the report is committed, THEN the file is renamed. Of some recipients:
//           the file is removed, THEN the report is committed, since a report may wait for long and
//           a restart would send the file again. A temporary refusal makes only its own file wait.
// See       DropVerdict, Sendmail/DropFolder; Docs/Guides/Sendmail.md.

import Admission
import Cluster
import Logging
import MailPolicy
import NIOPosix
import Networking
import NodeAPI
import Primitives
import SMTP
import Sendmail
import Settings
import Tenants

actor DropPickup {
    private static let scanInterval = Duration.milliseconds(250)
    private static let cleanupInterval = Duration.seconds(3600)
    private static let warningInterval = Duration.seconds(60)
    private static let stopCheckInterval = Duration.milliseconds(10)
    /// After a temporary refusal, a file waits as long again as it has, within these.
    private static let retryPauses = Duration.seconds(1)...Duration.seconds(300)
    /// Mail that is not picked up for this long is a warning in the status.
    private static let patience = Duration.seconds(25)
    /// So is a file that cannot be read, for this long, since no sender can be told of it.
    private static let unreadableMemory = Duration.seconds(900)
    /// These refusals depend on a message's owner or size, so other files may still be accepted.
    private static let shortages: [IntakeRefusal] = [.full, .overQuota, .accountQuota]

    private let node: NodeAccess
    private let messages: MessageService
    private let logger: Logger
    private let data: String
    private var settings: Settings
    private var isRunning = false
    private var isStopping = false
    private var isScanning = false
    private var nextCleanup = ContinuousClock.now
    private var nextWarning = ContinuousClock.now
    /// Files that are done but could not be removed or renamed. They must not be sent again.
    private var stuck: Set<String> = []
    /// Files that are refused for now: since when, and their next attempt.
    private var deferred:
        [String: (since: ContinuousClock.Instant, next: ContinuousClock.Instant)] =
            [:]
    /// About a file that is removed. No other file is taken until it is queued.
    private var pendingReport: (message: WholeMessage, principal: Principal)?
    /// When a file or a whole scan was last finished.
    private var progressAt = ContinuousClock.now
    private var unreadableAt: ContinuousClock.Instant?
    /// Why mail waits, if that is known.
    private var cause: String?

    init(_ settings: Settings, node: NodeAccess, messages: MessageService, logger: Logger) {
        self.node = node
        self.data = settings.node.data
        self.settings = settings
        self.messages = messages
        self.logger = logger
    }

    /// Starts, continues or ends the scanning, as the settings say. New settings may have other
    /// filters, so no file waits any longer.
    func use(_ settings: Settings) {
        self.settings = settings
        self.deferred = self.deferred.mapValues { ($0.since, .now) }
        guard !self.isRunning else { return }
        self.isRunning = true
        Task { await self.run() }
    }

    /// Waits until every file that is in the folder now has been tried, but at most `patience`.
    func catchUp() async throws {
        let folder = DropFolder(path: self.settings.relay.dropFolder)
        let end = ContinuousClock.now + Self.patience
        var awaited: Set<String>?
        while ContinuousClock.now < end {
            let ids = try await NIOThreadPool.singleton.runIfActive { try folder.ids(.waiting) }
            let untried = ids.filter { self.deferred[$0] == nil && !self.stuck.contains($0) }
            awaited = awaited?.intersection(untried) ?? Set(untried)
            if awaited?.isEmpty == true { return }
            try await self.node.pause()
        }
    }

    /// Takes no more files, and waits for the one in progress.
    func stop(within grace: Duration) async {
        self.isStopping = true
        await Periodic.poll(every: Self.stopCheckInterval, atMost: grace) { !self.isScanning }
        guard let file = self.pendingReport?.message.file else { return }
        self.logger.error(
            "the sender is not told of refused recipients", metadata: ["file": "\(file)"])
    }

    private func run() async {
        self.progressAt = .now
        let watch = Task { await self.watch() }
        defer {
            watch.cancel()
            self.isRunning = false
        }
        while !self.isStopping {
            let folder = DropFolder(path: self.settings.relay.dropFolder)
            await BlockingWork.run { [data = self.data] in folder.updateClaim(ofRelay: data) }
            // A reload may have come meanwhile.
            guard folder.path == self.settings.relay.dropFolder else { continue }
            if folder.path.isEmpty { return }
            do {
                try await self.scan(folder)
            } catch {
                self.warn(of: error)
            }
            guard await Periodic.wait(Self.scanInterval) else { return }
        }
    }

    /// Runs beside the scans, which may hang.
    private func watch() async {
        while await Periodic.wait(.seconds(2)) {
            self.node.report(symptoms: self.symptoms, from: "pickup")
        }
        self.node.report(symptoms: [], from: "pickup")
    }

    private var symptoms: [StatusReason] {
        let now = ContinuousClock.now
        let oldest = self.deferred.values.reduce(self.progressAt) { min($0, $1.since) }
        let cause: String
        if now - oldest >= Self.patience {
            cause = self.cause ?? "the folder, a filter or the queue hangs"
        } else if let at = self.unreadableAt, now - at < Self.unreadableMemory {
            cause = "a file could not be read, and was renamed to .refused"
        } else {
            return []
        }
        let name = self.settings.node.name
        return [
            StatusReason(
                .dropStuck, on: name,
                "\(name) does not pick up mail from its drop folder: \(cause)")
        ]
    }

    private func scan(_ folder: DropFolder) async throws {
        self.isScanning = true
        defer { self.isScanning = false }
        try await self.sendPendingReport()
        let cleans = ContinuousClock.now >= self.nextCleanup
        if cleans { self.nextCleanup = .now + Self.cleanupInterval }
        let ids = try await NIOThreadPool.singleton.runIfActive {
            try folder.checkOwnership()
            if cleans { try folder.removeAbandoned() }
            return try folder.ids(.waiting)
        }
        let present = Set(ids)
        self.stuck.formIntersection(present)
        self.deferred = self.deferred.filter { present.contains($0.key) }
        for id in ids where !self.isStopping && !self.stuck.contains(id) {
            if let next = self.deferred[id]?.next, next > .now { continue }
            if let obstacle = self.messages.obstacle { throw NodeError.refused(obstacle) }
            do {
                try await self.take(id, from: folder)
            } catch let failure as DropFolder.Failure {
                // One bad file must not hold up the others.
                self.warn(of: failure)
                self.deferred[id] = (self.deferred[id]?.since ?? .now, .now)
            } catch NodeError.refused(let refusal) where Self.shortages.contains(refusal) {
                self.postpone(id)
                self.cause = refusal.reply.summary
            }
            try await self.sendPendingReport()
            self.progressAt = .now
        }
        self.progressAt = .now
        if self.deferred.isEmpty { self.cause = nil }
    }

    private func sendPendingReport() async throws(NodeError) {
        guard let report = self.pendingReport else { return }
        if let obstacle = self.messages.obstacle { throw .refused(obstacle) }
        _ = try await self.submit(report.message, of: report.principal)
        self.pendingReport = nil
    }

    private func take(_ id: String, from folder: DropFolder) async throws {
        let limit = self.settings.relay.maxMessageBytes
        let file = try await NIOThreadPool.singleton.runIfActive {
            try folder.read(id, .waiting, contentBytesLimit: limit)
        }
        guard let file else { return }
        let user = LocalUser(id: file.owner, name: await SocketOwner.lookUpName(ofUser: file.owner))
        var refusal: String? =
            "the file is not a complete sendmail submission, has several hard links, or is not "
            + "readable by the relay"
        if let message = file.message {
            let principal = Principal(sendmail: user)
            guard let verdict = try await self.verdict(on: message, id, of: principal) else {
                return
            }
            let written = WallTime(milliseconds: file.writtenAtMilliseconds)
            let policy = self.messages.admission.rules.policy
            var identified = principal
            policy.identify(&identified, among: self.messages.admission.accounts)
            let report = verdict.report(
                on: message, of: identified, file: (id, written), policy, at: SystemClock.wallTime()
            )
            if let report, verdict.refusal == nil {
                self.pendingReport = (report, principal.reporting)
            } else if let report {
                // If even the report is refused for good, the log has both refusals.
                _ = try await self.submit(report, of: principal.reporting)
            }
            (self.deferred[id], refusal) = (nil, verdict.refusal)
        } else {
            self.unreadableAt = .now
        }
        self.stuck.insert(id)
        if let refusal {
            self.logger.error(
                "message in the drop folder refused",
                metadata: [
                    "file": "\(folder.path(id, .refused))", "user": "\(user.name)",
                    "reason": "\(refusal)",
                    "remedy": "delete the file, or rename it to .mail to try again",
                ])
        }
        try await NIOThreadPool.singleton.runIfActive { [isRefused = refusal != nil] in
            if isRefused { try folder.markRefused(id) } else { try folder.remove(id) }
        }
        self.stuck.remove(id)
    }

    /// Nil if the file must wait.
    private func verdict(
        on message: DroppedMessage, _ id: String, of principal: Principal
    ) async throws -> DropVerdict? {
        var outcome: AdmissionOutcome?
        if let whole = message.submitted(file: id, self.settings) {
            outcome = try await self.submit(whole, of: principal)
        }
        if case .failure(let refusal)? = outcome?.result, refusal.isTemporary, self.postpone(id) {
            self.cause = refusal.reply.summary
            return nil
        }
        for recipient in message.mistyped {
            self.logger.notice(
                "recipient refused",
                metadata: [
                    "way_in": "\(principal.wayIn.rawValue)", "file": "\(id)",
                    "user": "\(principal.name ?? "")", "from": "\(message.envelope.sender)",
                    "to": "\(recipient.address)",
                    "reply": "\(AdmissionRefusal.badAddress(recipient.address).reply.summary)",
                ])
        }
        return DropVerdict(message, outcome)
    }

    /// - Throws: if the queue cannot accept the message now.
    private func submit(
        _ message: WholeMessage, of principal: Principal
    ) async throws(NodeError) -> AdmissionOutcome {
        let outcome = try await self.messages.submit(message, of: principal)
        if case .failure(.queue(let refusal)) = outcome.result { throw .refused(refusal) }
        if outcome.result == .failure(.memory) { throw .refused(.full) }
        return outcome
    }

    /// Returns false once the file has been refused for `delivery.expire`.
    @discardableResult
    private func postpone(_ id: String) -> Bool {
        let now = ContinuousClock.now
        let since = self.deferred[id]?.since ?? now
        let pause = min(max(now - since, Self.retryPauses.lowerBound), Self.retryPauses.upperBound)
        self.deferred[id] = (since, now + pause)
        return now - since < self.settings.delivery.expire
    }

    private func warn(of error: any Error) {
        let reason =
            error is DropFolder.Failure
            ? "\(error); relay.drop_folder must belong to the relay's user, with mode 3777"
            : "the node accepts no mail now; see posthouse cluster status"
        self.cause = reason
        guard ContinuousClock.now >= self.nextWarning else { return }
        self.nextWarning = .now + Self.warningInterval
        self.logger.warning("mail waits in the drop folder", metadata: ["reason": "\(reason)"])
    }
}
