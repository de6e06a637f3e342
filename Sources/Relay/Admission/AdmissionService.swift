// AdmissionService.swift - what all ways in of one node share: rules, filters, memory and the log.
//
// Order     for a reload, `prepare` changes nothing, and `use` cannot fail.
// See       AdmissionSession (one client), WholeAdmission; Docs/Reference/Admission.md.

package import Logging
package import MailPolicy
import Metrics
package import NIOCore
package import Networking
package import NodeAPI
package import Settings
import Synchronization

/// The policy and the filters of one version of the settings.
package final class AdmissionRules: Sendable {
    package let policy: AdmissionPolicy
    let filters: [Filter]

    init(_ policy: AdmissionPolicy, _ filters: [Filter]) {
        self.policy = policy
        self.filters = filters
    }

    /// With the filters of this listener only.
    package func narrowed(to listener: Settings.Listener) -> AdmissionRules {
        AdmissionRules(self.policy, self.filters.filter { $0.settings.serves(listener) })
    }

    func narrowed(to principal: Principal) -> AdmissionRules {
        let asked = self.filters.filter {
            $0.settings.gets(principal.wayIn, hasKey: principal.key != nil)
        }
        return AdmissionRules(self.policy, principal.isRelay ? [] : asked)
    }
}

package final class AdmissionService: Sendable {
    package let intake: any MessageIntake  // existential: the node's, or a test's
    package let monitor: ServiceMonitor
    package let refusals: RefusalLog
    package let recorder = RefusalRecorder()
    package let meter: IntakeMeter
    let verifier: (any RecipientVerifier)?  // existential: asked for our own domains only
    let memory: ContentMemory
    let names: ClientNames
    let log: Logger
    let messageLog: MessageLog
    let loops: any EventLoopGroup  // existential: NIO's own type
    let accepted = Counter(label: "posthouse_accepted_total")
    let acceptedBytes = Counter(label: "posthouse_accepted_bytes_total")
    private let current: Mutex<AdmissionRules>
    private let directory = Mutex<(any AccountDirectory)?>(nil)  // existential: the node's
    private let reportIntake = Mutex<(any ReportIntake)?>(nil)  // existential: the node's

    /// - Parameter resolver: finds the clients' names for filters.
    package init(
        _ settings: Settings, intake: any MessageIntake, verifier: (any RecipientVerifier)?,
        resolver: Resolver?, memory: ContentMemory = ContentMemory(), loops: any EventLoopGroup,
        log: Logger, meter: IntakeMeter = IntakeMeter()
    ) {
        self.meter = meter
        self.intake = intake
        self.monitor = ServiceMonitor(intake: intake, log: log)
        self.refusals = RefusalLog(log)
        self.verifier = verifier
        self.memory = memory
        self.names = ClientNames(resolver)
        self.log = log
        self.messageLog = MessageLog(log)
        self.loops = loops
        self.current = Mutex(Self.rules(settings, keeping: [], loops, self.monitor))
    }

    package var rules: AdmissionRules { self.current.withLock { $0 } }

    /// Nil until it is attached.
    package var accounts: (any AccountDirectory)? { self.directory.withLock { $0 } }

    package func attach(_ accounts: any AccountDirectory) {
        self.directory.withLock { $0 = accounts }
    }

    /// Nil until it is attached.
    var reports: (any ReportIntake)? { self.reportIntake.withLock { $0 } }

    package func attach(reports: any ReportIntake) { self.reportIntake.withLock { $0 = reports } }

    /// Whether all filters answer without which mail is refused. Call it on `loop`.
    package func probeFilters(on loop: any EventLoop) -> EventLoopFuture<Bool> {
        let needed = self.rules.filters.filter { $0.settings.onFailure != .accept }
        return .reduce(true, needed.map { $0.probe(on: loop) }, on: loop) { $0 && $1 }
    }

    /// Runs `probeFilters` from any thread.
    package var filterProbe: @Sendable (@escaping @Sendable (Bool) -> Void) -> Void {
        { answer in
            let loop = self.loops.next()
            loop.execute { self.probeFilters(on: loop).whenSuccess(answer) }
        }
    }

    /// Keeps the filters whose settings are the same, with their connections.
    package func prepare(_ settings: Settings) -> AdmissionRules {
        Self.rules(settings, keeping: self.rules.filters, self.loops, self.monitor)
    }

    /// A whole message that has begun keeps the rules that it began with.
    package func use(_ rules: AdmissionRules) {
        let old = self.current.withLock { current in
            defer { current = rules }
            return current
        }
        for filter in old.filters where !rules.filters.contains(where: { $0 === filter }) {
            self.monitor.clear(.filter(name: filter.name))
        }
    }

    private static func rules(
        _ settings: Settings, keeping old: [Filter], _ loops: any EventLoopGroup,
        _ monitor: ServiceMonitor
    ) -> AdmissionRules {
        let filters = settings.filters.map { wanted in
            old.first { $0.settings == wanted }
                ?? Filter(wanted, loops: Array(loops.makeIterator()), monitor: monitor)
        }
        return AdmissionRules(AdmissionPolicy(settings), filters)
    }
}
