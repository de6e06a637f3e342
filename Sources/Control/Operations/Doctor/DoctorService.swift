// DoctorService.swift - gathers the checks of all nodes into one list.
//
// Order     each node checks its own machine. Meanwhile the asked node checks what all share.
// Format    a peer answers `doctor.check` with a `DoctorDocument` as JSON, and `doctor.time` with
//           its wall clock in milliseconds, as decimal digits. The request of `doctor.check` is
//           the byte 1 if the caller may repeat logins.
// See       Checkup, which runs the checks of `posthouse check` for it.

package import API
package import Cluster
import Networking
import NodeAPI
import Primitives
import QueueModel
package import Settings
import SettingsFiles
import Synchronization

/// The checks that a node shares with the commands.
package protocol DoctorChecks: Sendable {
    /// The settings, certificates and routes of this node.
    func machine(_ settings: Settings, mayRepeatLogins: Bool) async -> [DoctorDocument.Check]
    /// The DNS records of the sending domains.
    func senders(_ settings: Settings, _ nodes: SendersDocument) async -> DoctorDocument
    /// - Parameter nodes: asks all nodes; call it only once the request is admitted.
    func plan(
        _ request: DNSPlanRequest, _ settings: Settings, nodes: () async -> SendersDocument
    ) async throws -> DNSPlanDocument
    /// The findings of an account's plan.
    func checks(in plan: DNSPlanDocument) -> [DoctorDocument.Check]
    /// What the DNS has against this node's addresses, compared with the other nodes'.
    ///
    /// - Parameter former: the problems of the last check, which stand if a lookup fails.
    func ownRecords(
        _ settings: Settings, _ nodes: SendersDocument, former: [OwnRecordCheck: String]
    ) async throws -> [(check: OwnRecordCheck, problem: String?)]
    /// See `SendersDocument.includeNames`.
    func includeNames(_ settings: Settings) async throws -> [String]
    /// The accounts whose keys can sign for the domain.
    func accounts(with domain: String) async throws -> [String]
}

extension PeerTopic {
    fileprivate static let checkMachine = PeerTopic("doctor.check")
    fileprivate static let wallClock = PeerTopic("doctor.time")
}

package final class DoctorService: Sendable {
    private typealias Check = DoctorDocument.Check

    /// Trying a route can take 90 seconds.
    private static let peerTimeout = Duration.seconds(120)
    private static let clockOffsetMillisecondsMax: Int64 = 5000

    let node: NodeAccess
    let status: StatusService
    let config: ConfigService
    private let seal: SealKeyService
    private let audit: AuditService
    // `any`: the checks are in the commands' target.
    private let checks = Mutex<(any DoctorChecks)?>(nil)
    let ownRecordsWatch = Mutex<Task<Void, Never>?>(nil)
    /// What each member has last said about itself, which stands while the member is down.
    let lastSenders = Mutex<[String: SendersDocument.Node]>([:])
    /// By `mayRepeatLogins`.
    private let running = Mutex<[Bool: Task<DoctorDocument, Never>]>([:])

    package init(
        _ node: NodeAccess, status: StatusService, config: ConfigService, seal: SealKeyService,
        audit: AuditService
    ) {
        self.node = node
        self.status = status
        self.config = config
        self.seal = seal
        self.audit = audit
    }

    /// Call once, after `ConfigService.attach`.
    package func attach(_ checks: some DoctorChecks) {
        self.checks.withLock { $0 = checks }
        self.serveSender()
        self.node.serve(.wallClock) { _ in Array("\(SystemClock.machineTime().milliseconds)".utf8) }
        self.node.serve(.checkMachine) { request in
            guard await self.node.isFromMember(request) else {
                return []
            }
            let (settings, faults) = await self.checkFiles()
            let found = await checks.machine(settings, mayRepeatLogins: request.bytes == [1])
                .filter { faults.isEmpty || $0.check != "settings" || $0.remedy != nil }
            return DoctorDocument(checks: faults + found).json.bytes
        }
    }

    func attachedChecks() throws(NodeError) -> any DoctorChecks {
        guard let checks = self.checks.withLock({ $0 }) else { throw .starting }
        return checks
    }

    /// Callers who come during a run share it, so their number adds no load to the next hosts.
    func run(mayRepeatLogins: Bool) async throws(NodeError) -> DoctorDocument {
        let checks = try self.attachedChecks()
        let task = self.running.withLock { running in
            let task =
                running[mayRepeatLogins]
                ?? Task {
                    defer { self.running.withLock { $0[mayRepeatLogins] = nil } }
                    return await self.gather(checks, request: mayRepeatLogins ? [1] : [])
                }
            running[mayRepeatLogins] = task
            return task
        }
        return await task.value
    }

    private func gather(_ checks: some DoctorChecks, request: [UInt8]) async -> DoctorDocument {
        let settings = await self.config.settings
        let cluster = await self.status.status().document
        let clocks = await self.clocks(against: cluster.node)
        let machines = Task { await self.machines(request) }
        let senders = await checks.senders(settings, await self.senders(settings, cluster))
        let seal = await self.sealKey(settings)
        let shared = [clocks, seal, NotifyService.check(of: settings.notify, whenOff: .warning)]
        let parts = [Self.health(cluster), await machines.value, senders.checks, shared]
        var document = DoctorDocument(checks: parts.flatMap(\.self))
        document.domains = senders.domains
        document.listeners = settings.listeners.map(\.address.description)
        return document
    }

    /// Reads the files, which may have changed since the node has read them.
    ///
    /// - Returns: the running settings, with the warnings about this machine's files.
    private func checkFiles() async -> (settings: Settings, faults: [Check]) {
        let current = await self.config.reloader.current
        var settings = current.settings
        do throws(SettingsRefusal) {
            let files = try await self.config.submitter.readSettings().submission
            let checked = try await BlockingWork.run {
                Result { () throws(SettingsFaults) in
                    try files.checked(
                        over: current.bundle ?? SettingsBundle(),
                        version: current.version?.row.number)
                }
            }.mapError(SettingsRefusal.init).get()
            settings.warnings = checked.settings.settings.warnings
            return (settings, [])
        } catch {
            let remedy = "correct the file before the next start, and run posthouse check config"
            return (settings, error.faults.map { Check(.error, "settings", $0, remedy: remedy) })
        }
    }

    static func health(_ cluster: ClusterDocument) -> [DoctorDocument.Check] {
        var faults = ReasonDocument.folded(cluster.reasons).map {
            Check(.error, "status", $0.sentence, remedy: $0.remedy)
        }
        if cluster.flow.isOutage {
            let sentence = "mail is \(cluster.flow.state): \(cluster.flow.sentence)"
            faults.append(
                Check(.error, "status", sentence, remedy: "see posthouse cluster problems"))
        }
        let warnings = ReasonDocument.folded(cluster.notes).filter {
            $0.isWarning == true || ProblemKind(rawValue: $0.label)?.has(.warnsInDoctor) == true
        }.map { Check(.warning, "status", $0.sentence, remedy: $0.remedy) }
        let hasOutage = cluster.notes.contains { ProblemKind(rawValue: $0.label)?.isOutage == true }
        let isFine = faults.isEmpty && !hasOutage
        return (isFine ? [Check(.ok, "status", "all nodes are healthy")] : faults) + warnings
    }

    /// What several nodes have found is listed once.
    private func machines(_ request: [UInt8]) async -> [Check] {
        let answers = await self.node.askMembers(.checkMachine, request, timeout: Self.peerTimeout)
        var all: [Check] = []
        for (name, answer) in answers {
            for check in Self.checks(in: answer) {
                let index = all.firstIndex { $0.text == check.text && $0.check == check.check }
                if index == nil { all.append(check) }
                if answers.count > 1 { all[index ?? all.count - 1].nodes.append(name) }
            }
        }
        return all
    }

    private static func checks(in answer: PeerAnswer) -> [Check] {
        // An answer that cannot be read counts as none.
        guard let json = try? JSON.parse(answer.get()) else {
            let remedy = "see posthouse cluster status"
            return [Check(.unknown, "nodes", "not checked: no answer", remedy: remedy)]
        }
        return DoctorDocument(reading: json).checks
    }

    /// A right clock shows a time between our question and its answer, however slow that is.
    private func clocks(against own: String) async -> Check {
        let before = SystemClock.machineTime().milliseconds
        let answers = await self.node.askMembers(.wallClock, [])
        let after = SystemClock.machineTime().milliseconds
        var wrong: [String] = []
        var count = 0
        for case (let name, .success(let bytes)) in answers {
            guard let time = Int64(bytes.utf8Text), time >= 0 else {
                continue
            }
            count += 1
            let offset = max(before - time, time - after)
            guard offset > Self.clockOffsetMillisecondsMax else { continue }
            let way = time > after ? "ahead of" : "behind"
            wrong.append("the clock of \(name) is \(offset / 1000) s \(way) that of \(own)")
        }
        guard wrong.isEmpty else {
            let remedy = "on all nodes, run timedatectl set-ntp true, or apt install chrony"
            return Check(.error, "clock", wrong.joined(separator: "; "), remedy: remedy)
        }
        let alone = "there is no other node to compare the clock with"
        return Check(.ok, "clock", count > 1 ? "the clocks of \(count) nodes agree" : alone)
    }

    /// The audit log tells whether somebody has the present key.
    private func sealKey(_ settings: Settings) async -> Check {
        do {
            let status = try await self.seal.sealStatus()
            if let lost = status.lost.first {
                let remedy = "see posthouse seal status"
                return Check(.error, "seal", "a secret is lost: \(lost)", remedy: remedy)
            }
            guard let key = status.key else { return Check(.ok, "seal", "no secret is stored") }
            var query = AuditQuery()
            query.action = "portSealKeys"  // exportSealKeys and importSealKeys
            query.limit = 1
            repeat {
                let page = try await self.audit.auditLog(query)
                if let entry = page.entries.first {
                    guard entry.time >= key.since else { break }
                    let day = entry.time.prefix(10)
                    return Check(.ok, "seal", "\(entry.by) saved the seal key on \(day)")
                }
                query.after = page.next
            } while query.after != nil
            let file = settings.node.sealKey.isEmpty ? "" : ", unless you keep node.seal_key safe"
            return Check(
                .warning, "seal",
                "the seal key is not saved, so a backup would restore no DKIM key or password",
                remedy: "run posthouse seal export FILE, and keep that file elsewhere\(file)")
        } catch {
            let remedy = "see posthouse seal status"
            return Check(.unknown, "seal", "the seal key is not checked", remedy: remedy)
        }
    }
}
