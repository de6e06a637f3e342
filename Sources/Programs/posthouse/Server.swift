// Server.swift - one running node with all its components, in start and stop order.

import Admission
import Cluster
import CommandIO
import ControlPlane
import Delivery
import Glibc
import HTTPServer
import Logging
import Management
import Metrics
import NIOCore
import NIOPosix
import Networking
import NodeAPI
import NodeCommands
import OpenSSL
import Operations
import Primitives
import Reception
import Settings
import Storage
import Synchronization
import Tenants

/// Why the node does not start: what to do, and the exit code.
struct StartFailure: Error {
    var remedy: String
    var status = ExitStatus.configuration
}

extension StartFailure {
    fileprivate init(listening error: any Error) {
        switch error {
        case let fault as ReceptionFault: self.init(remedy: fault.advice)
        case let refusal as SettingsRefusal: self.init(remedy: refusal.description)
        case let failure as ListenFailure: self.init(remedy: failure.advice, status: .inputOutput)
        case _: self.init(remedy: "cannot listen: \(plainText(of: error))", status: .inputOutput)
        }
    }
}

/// An error that says what is wrong, and what the operator can do about it.
protocol RemediableError {
    var detail: String { get }
    var remedy: String { get }
}

extension RemediableError {
    var advice: String { "\(self.detail); \(self.remedy)" }
}

extension ListenFailure: RemediableError {}
extension OpenSSLError: RemediableError {}
extension ReceptionFault: RemediableError {}
extension ResolverError: RemediableError {}

final class Server: Sendable {
    /// With healthy peers, shutdown takes at most 10 s, plus 6.5 s if a balancer polls the node.
    private static let grace = Duration.seconds(8)
    /// A stop waits this long for the answers to final dots, since each missing one repeats a
    /// message.
    private static let verdictGrace = Duration.seconds(30)

    let loops: MultiThreadedEventLoopGroup
    let node: RunningNode
    let services: Services
    let resolver: Networking.Resolver
    let delivery: DeliveryService
    let signer: Signer
    let reception: Reception
    let pickup: DropPickup
    private let hintFiles: [HintFile]
    let webhooks: Webhooks
    let tokens: AccessTokens
    let admin: HTTPPort
    let api: PublicPort
    /// The settings at startup. Some tables, and the host names for loop detection, change only
    /// with a restart.
    let started: Settings
    /// The settings that the resolver runs with.
    let resolverSettings: Mutex<Settings>
    /// The settings of the last reload, or of the start.
    let inForce: Mutex<Settings>
    var reloader: SettingsReloader { self.services.config.reloader }
    var submitter: InputSubmitter { self.services.config.submitter }
    let logger: Logger

    private init(
        loops: MultiThreadedEventLoopGroup, node: RunningNode, services: Services,
        resolver: Networking.Resolver,
        delivery: DeliveryService, signer: Signer, reception: Reception,
        webhooks: Webhooks, tokens: AccessTokens,
        admin: HTTPPort, api: PublicPort, settings: Settings,
        logger: Logger
    ) {
        self.loops = loops
        self.node = node
        self.services = services
        self.resolver = resolver
        self.delivery = delivery
        self.signer = signer
        self.reception = reception
        self.webhooks = webhooks
        self.tokens = tokens
        self.pickup = DropPickup(
            settings, node: node.access, messages: services.messages, logger: logger)
        self.hintFiles = HintFile.all(
            in: settings.node.data, node.access.intakeMeter, services.status.knownProviders, logger)
        (self.admin, self.api) = (admin, api)
        self.started = settings
        self.resolverSettings = Mutex(settings)
        self.inForce = Mutex(settings)
        self.logger = logger
        services.content.attach { [pickup = self.pickup] in try await pickup.catchUp() }
    }

    /// The listeners wait for `SettingsReloader.begin`.
    static func open(
        _ start: StartSettings, loops: MultiThreadedEventLoopGroup, sink: LogSink
    ) async throws(StartFailure) -> Server {
        var settings = start.settings
        let registry = PrometheusRegistry()
        MetricsSystem.bootstrap(registry)
        let logger = Logger(label: "posthouse")
        let node = try Self.openNode(settings, loops: loops, logger: logger, sink: sink)
        let resolver = try Self.resolver(settings, node: node, logger: logger)
        let signer = Signer(
            settings.dkim, leases: node.deliveryLeases, cluster: node.keys, resolver: resolver,
            loop: loops.next(), log: logger)
        let tokens = AccessTokens(node.access, resolver: resolver, loop: loops.next())
        let delivery = try Self.delivery(
            settings, node: node, resolver: resolver, signer: signer, tokens: tokens, loops: loops,
            logger: logger)
        // Leases arrive as soon as the node session opens, so attach Delivery first.
        node.deliveryLeases.attach(delivery)
        node.access.attach(delivery)
        let admission = AdmissionService(
            settings, intake: node.intake,
            verifier: RecipientProber(delivery, store: node.access.makeRecipientStore()),
            resolver: resolver, memory: ContentMemory(for: settings), loops: loops, log: logger,
            meter: node.access.intakeMeter)
        let services = Services(node.access, settings, admission: admission)
        await Self.monitor(services, delivery, settings)
        await tokens.attach(services.queue)
        services.domains.start(settings, resolver: resolver, signer: signer)
        let reloader = Self.attachSettings(start, to: services, node: node.access)
        Self.attachChecks(to: services, resolver: resolver)
        let webhooks = Webhooks(services.webhooks, resolver: resolver, loop: loops.next())
        await webhooks.use(settings)
        await services.certificates.use(settings)
        // Start admin first, so that a node waiting for peers can report why it waits.
        let admin = try await HTTPPort(
            settings, services: services, registry: registry, loops: loops, logger: logger)
        VersionWait.node.withLock { $0 = node.access }
        Rejoining.watch(node.access, settings, sink: sink)
        await services.notify.start(resolver: resolver, loop: loops.next())
        try await Self.checkEarly(start, on: loops.next())
        try await Self.start(node, services, settings)
        await services.certificates.start(settings, resolver: resolver, loop: loops.next())
        // The version on the disk may name a port that a newer one has given up.
        if await reloader.takesListeners() {
            (settings.listeners, settings.api.listen) = ([], nil)
        } else {
            await tokens.use(settings)
        }
        let reception = try await Self.reception(
            settings, services: services, loops: loops, logger: logger)
        let api = PublicPort(
            services: services, registry: registry, uploads: admin.uploads, loops: loops,
            logger: logger)
        try await api.start(settings)
        let relayIdentity = Self.relayIdentity(settings, node, bound: reception.addresses)
        delivery.reload(Routing(settings, relayIdentity: relayIdentity))
        node.probeIntake(with: admission.probeFilters)
        services.status.attach(filterProbe: admission.filterProbe)
        node.whenDrained { reception.endIdle() }
        let server = Server(
            loops: loops, node: node, services: services, resolver: resolver,
            delivery: delivery, signer: signer,
            reception: reception, webhooks: webhooks, tokens: tokens, admin: admin, api: api,
            settings: settings,
            logger: logger)
        await server.startWatching(settings)
        return server
    }

    private static func start(
        _ node: RunningNode, _ services: Services, _ settings: Settings
    ) async throws(StartFailure) {
        let timer = ServiceManager.reportStartSoon()
        defer { timer.cancel() }
        do {
            try await node.start()
            if settings.isDev { try await services.accounts.createDevAccount() }
        } catch {
            throw StartFailure(remedy: "\(error)")
        }
    }

    /// Lets the services watch the node and its deliveries.
    private static func monitor(
        _ services: Services, _ delivery: DeliveryService, _ settings: Settings
    ) async {
        services.monitor()
        services.providers.attach(routes: delivery)
        delivery.onRecovery { groups in Task { await services.queue.retry(groups, by: "recovery") }
        }
        await services.status.review(LoadedCertificates(atStart: settings))
    }

    private static func attachSettings(
        _ start: StartSettings, to services: Services, node: NodeAccess
    ) -> SettingsReloader {
        let reloader = SettingsReloader(
            start.found.loaded, path: start.path, ignoresCluster: start.ignoresCluster, node: node)
        let submitter = InputSubmitter(
            start.found, services.config, reloader, keys: services.domains)
        services.config.attach(reloader, submitter, adoptables: services.adoptables)
        return reloader
    }

    private static func attachChecks(to services: Services, resolver: Networking.Resolver) {
        services.doctor.attach(
            Checkup(providers: services.providers, domains: services.domains, resolver: resolver))
    }

    private static func openNode(
        _ settings: Settings, loops: MultiThreadedEventLoopGroup, logger: Logger, sink: LogSink
    ) throws(StartFailure) -> RunningNode {
        // All mail passes through the node's loop. With cores to spare, it does nothing else.
        let hasSpareCores = Array(loops.makeIterator()).count >= 3
        let own =
            hasSpareCores
            ? MultiThreadedEventLoopGroup(numberOfThreads: 1, metricsDelegate: LoopTurns()).next()
            : nil
        let memory = MemoryLimit(configured: settings.node.memoryBytes)
        let options = StorageOptions.growing(upTo: memory.scaled(StorageOptions().segmentBytes))
        do {
            let node = try RunningNode.open(
                settings, loops: loops, ownLoop: own, logger: logger, memory: memory,
                options: options
            ) { error in
                // The node can acknowledge nothing more. Connected clients will retry elsewhere.
                let status: ExitStatus =
                    if case .fenced = error { .configuration } else { .internalFault }
                StandardError.limitLastWrites(exitingWith: status.rawValue)
                sink.flush()
                say("posthouse: \(error.remedy)", .critical)
                // Meanwhile the node's loop tells the peers why.
                if settings.isClustered, status == .internalFault { usleep(200_000) }
                // Not `exit`: it would tear down libraries that running threads still use.
                _exit(status.rawValue)
            }
            node.note(isListening: false)
            node.correctProcessClock()
            return node
        } catch {
            // The configuration status marks errors that a restart cannot fix.
            throw StartFailure(
                remedy: error.remedy,
                status: error.isOfSettings ? .configuration : .internalFault)
        }
    }

    static func dns(
        _ settings: Settings, node: RunningNode, logger: Logger
    ) -> Networking.Resolver.Configuration {
        var configuration = Networking.Resolver.Configuration(settings.dns)
        configuration.checksRoot = settings.followsTLSPolicies && settings.dns.dnssec != false
        let access = node.access
        configuration.silence = { servers in
            access.report(
                symptoms: servers.map {
                    StatusReason(.dnsSilent, "the DNS server \($0) does not answer")
                }, from: "dns")
            guard !servers.isEmpty else { return logger.notice("all DNS servers answer") }
            logger.warning(
                "DNS servers do not answer",
                metadata: ["servers": "\(servers.joined(separator: " "))"])
        }
        configuration.dnssec = { state in
            let problem = StatusReason(
                .dnssecUnavailable, "DANE is off: DNS answers cannot be validated")
            access.raise(state == .working || state == .unwanted ? nil : problem, from: "dnssec")
            switch state {
            case .unwanted: break
            case .working: logger.notice("DANE is on: DNS answers are validated")
            case .unavailable(let reason):
                logger.warning(
                    "DANE is off: DNS answers cannot be validated",
                    metadata: ["reason": "the root zone: \(reason)"])
            }
        }
        return configuration
    }

    private static func resolver(
        _ settings: Settings, node: RunningNode, logger: Logger
    ) throws(StartFailure) -> Networking.Resolver {
        do {
            return try Networking.Resolver(Self.dns(settings, node: node, logger: logger))
        } catch {
            throw StartFailure(remedy: error.advice)
        }
    }

    private static func delivery(
        _ settings: Settings, node: RunningNode, resolver: Networking.Resolver, signer: Signer,
        tokens: AccessTokens, loops: MultiThreadedEventLoopGroup, logger: Logger
    ) throws(StartFailure) -> DeliveryService {
        do {
            let trust = try ClientTrust()
            let port = getenv("POSTHOUSE_TEST_POLICY_PORT").flatMap { UInt16(String(cString: $0)) }
            let policies = TLSPolicies(
                resolver: resolver, cluster: node.policies, trust: trust, port: Int(port ?? 443),
                loop: loops.next(), log: logger)
            return DeliveryService(
                leaseSource: node.deliveryLeases, throttle: node.throttle,
                routing: Routing(
                    settings, relayIdentity: Self.relayIdentity(settings, node, bound: [])),
                names: NameService(resolver), trust: trust, signer: signer, policies: policies,
                tokens: tokens, loops: Array(loops.makeIterator()), seed: Secrets.randomWord(),
                log: logger)
        } catch {
            throw StartFailure(remedy: error.advice)
        }
    }

    static func warnOfTrust(_ settings: Settings, _ logger: Logger) {
        logger.warn(of: settings.warningsOfEndedOverrides(at: SystemClock.wallTime()))
        logger.warn(of: UsageWarnings.all(settings))
        guard !SystemAuthorities.exist else { return }
        let warning = settings.warningWithoutAuthorities(remedy: SystemAuthorities.remedy)
        if let warning, Logger.isNew(hint: warning.what) { logger.warning("\(warning)") }
    }

    /// This node's own names and addresses. Mail relayed to them would loop.
    ///
    /// - Parameter bound: the listeners' addresses.
    static func relayIdentity(
        _ settings: Settings, _ node: RunningNode, bound: [(address: IPAddress, port: Int)]
    ) -> RelayIdentity {
        // Without the interface list, only names and listeners count as ours.
        let local = Interfaces.addresses ?? []
        var identity = RelayIdentity(
            names: [settings.node.hostname], endpoints: bound, local: local)
        identity.isOwnGreeting = node.intake.isOwn
        return identity
    }
}

// MARK: Listeners and shutdown

extension Server {
    private static func reception(
        _ settings: Settings, services: Services, loops: MultiThreadedEventLoopGroup,
        logger: Logger
    ) async throws(StartFailure) -> Reception {
        do {
            let reception = try Reception(
                settings, admission: services.admission, loops: loops, log: logger,
                users: services.userDirectory, certificates: services.certificates.shared)
            try await reception.start().get()
            for place in reception.addresses {
                say("listening smtp \(Endpoint(host: "\(place.address)", port: place.port))")
            }
            return reception
        } catch {
            throw StartFailure(listening: error)
        }
    }

    /// Finds the faults for which systemd's result cannot wait until the node has joined its peers.
    private static func checkEarly(_ start: StartSettings, on loop: any EventLoop)
        async throws(StartFailure)
    {
        guard ServiceManager.isWaiting else { return }
        var fault = start.found.refusal?.description
        for place in start.settings.listeners.map(\.address) + start.settings.api.listen.asArray {
            guard fault == nil, let address = IPAddress(place.host) else { continue }
            do {
                try await Listener.probe(address, port: place.port, on: loop)
            } catch {
                fault = StartFailure(listening: error).remedy
            }
        }
        if let failure = fault.flatMap(ServiceManager.failure(despite:)) { throw failure }
    }

    /// Fails if systemd must learn that the node has refused its files or the newest version.
    func checkRefusals() async throws(StartFailure) {
        let refusals = await [self.submitter.refusal, self.reloader.refusal].compactMap(\.self)
        guard let refusal = refusals.first,
            let failure = ServiceManager.failure(despite: refusal.description)
        else { return }
        await self.stop()
        throw failure
    }

    /// Fails if a port of the node's own files cannot be opened. A stored one is tried again.
    func checkOwnPorts(of settings: Settings) async throws(StartFailure) {
        guard await !self.reloader.hasStoredSettings() else { return }
        do {
            try await self.reception.check(settings, admission: self.services.admission.rules)
            _ = try await self.api.prepare(settings, probes: false)
            if let listen = settings.api.listen, let address = IPAddress(listen.host) {
                try await Listener.probe(address, port: listen.port, on: self.loops.next())
            }
        } catch {
            throw StartFailure(listening: error)
        }
    }

    /// Stops in order. The time limits add up to 70 s, which the unit and the chart must allow.
    func stop() async {
        self.logger.notice("stopping")
        await self.submitter.stop()
        await self.reloader.stop()
        await self.services.notify.stop()
        await self.webhooks.stop()
        await self.services.certificates.stop()
        self.services.domains.stop()
        self.services.lookups.stop()
        self.services.doctor.stop()
        self.node.leave()
        await self.pickup.stop(within: Self.grace)
        await self.node.waitForBalancers()
        await self.api.drain()
        self.node.refuseNewMail()
        do {
            try await self.reception.stop(within: Self.grace).get()
            try await self.delivery.stop(within: Self.verdictGrace).get()
        } catch {
            self.logger.error(
                "a component did not shut down cleanly", metadata: ["error": "\(error)"])
        }
        await self.tokens.stop(within: Self.grace)
        for file in self.hintFiles { file.stop() }
        await self.node.stop()
        self.admin.stop()
        self.api.stop()
        self.resolver.shutdown()
        self.logger.notice("stopped")
    }
}
