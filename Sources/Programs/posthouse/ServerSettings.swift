// ServerSettings.swift - gives new settings to the components of a running node.
//
// Takes     settings from SettingsReloader, one at a time: after SIGHUP, a new version or secret.
// Order     first all that can fail, which changes nothing; then the rest.

import Admission
import Cluster
import ControlPlane
import Delivery
import Logging
import Management
import NIOCore
import NIOPosix
import Networking
import NodeCommands
import Operations
import Primitives
import Reception
import Settings
import Synchronization
import Tenants

extension Server: SettingsConsumer {
    func check(_ settings: Settings) async throws(SettingsRefusal) {
        _ = try self.admin.prepare(settings)
        _ = try await self.api.prepare(settings)
        do {
            let rules = self.services.admission.prepare(settings)
            try await self.reception.check(settings, admission: rules)
            // This port moves only at a restart, which must not fail then.
            let (admin, open) = (settings.admin.listen, self.started.admin.listen)
            if admin != open, let address = IPAddress(admin.host) {
                let port = admin.port == open.port ? 0 : admin.port
                try await Listener.probe(address, port: port, on: self.loops.next())
            }
            if settings.dns != self.resolverSettings.withLock({ $0.dns }) {
                var configuration = Networking.Resolver.Configuration(settings.dns)
                let resolver = try Networking.Resolver(configuration)
                defer { resolver.shutdown() }
                // At a start, a bad trust anchor would only switch DANE off.
                configuration.checksRoot = settings.dns.dnssec != false
                try resolver.use(configuration)
            }
        } catch {
            throw SettingsRefusal(of: error)
        }
    }

    func use(
        _ settings: Settings, because cause: SettingsReloader.Cause
    ) async throws(SettingsRefusal) {
        guard !self.started.isDev else { return }
        self.services.lookups.connect(settings)
        var fresh = settings
        let shortages = fresh.fitFiles()
        let old = self.inForce.withLock { $0 }
        let adminChange = try self.admin.prepare(fresh)
        let apiChange = try await self.api.prepare(fresh)
        let rules = self.services.admission.prepare(fresh)
        // A new listener must have its certificate when it opens, so this step may be undone.
        await self.services.certificates.use(fresh)
        do {
            let moved = cause == .version ? old : nil
            try await self.reloadReception(fresh, rules, movesPortsOf: moved)
        } catch {
            await self.services.certificates.use(old)
            throw error
        }
        self.inForce.withLock { [fresh] in $0 = fresh }
        self.services.admission.use(rules)
        self.admin.use(adminChange)
        await self.api.use(apiChange)
        self.node.reload(fresh)
        self.services.reload(fresh)
        if cause == .signal || old.dkim != fresh.dkim { self.signer.reload(fresh.dkim) }
        await self.webhooks.use(fresh)
        // Read the faults first, because reloading Delivery clears them.
        let faulty = await self.services.queue.faultyDestinations()
        var ours = fresh
        ours.node.hostname = self.started.node.hostname
        ours.delivery.enabled = self.started.delivery.enabled
        await self.pickup.use(ours)
        await self.tokens.use(ours)
        // Before Delivery, whose next lookups may need validation.
        let waiting = (self.useDNS(ours) ? [] : ["dns"]) + self.tablesNeedingRestart(for: fresh)
        let identity = Self.relayIdentity(ours, self.node, bound: self.reception.addresses)
        self.delivery.reload(Routing(fresh, relayIdentity: identity))
        // Run in the background, so that a shutdown need not wait for it.
        Task { await self.services.queue.retry(faulty) }
        await self.services.status.review(await self.loadedCertificates())
        if cause == .signal { self.logger.notice("settings reloaded") }
        self.logger.warn(of: fresh.warnings + shortages)
        Self.warnOfTrust(fresh, self.logger)
        if waiting.isEmpty { return }
        self.logger.warning(
            "some changes need a restart",
            metadata: ["tables": "\(waiting.joined(separator: ", "))"])
    }

    private func tablesNeedingRestart(for fresh: Settings) -> [String] {
        let keys = fresh.keysNeedingRestart(since: self.started)
        return ["node", "cluster", "history.enabled", "admin", "delivery.enabled"].filter { name in
            keys.contains { $0.hasPrefix(name) }
        }
    }

    /// On failure, logs the reason, keeps the old servers and keys, and returns false.
    private func useDNS(_ fresh: Settings) -> Bool {
        let old = self.resolverSettings.withLock { $0 }
        if old.dns == fresh.dns, old.followsTLSPolicies == fresh.followsTLSPolicies { return true }
        do {
            try self.resolver.use(Self.dns(fresh, node: self.node, logger: self.logger))
            self.resolverSettings.withLock { $0 = fresh }
            return true
        } catch {
            self.logger.error(
                "dns settings not reloaded",
                metadata: ["faults": "\(error.advice)"])
            return false
        }
    }

    /// - Parameter old: a listener of these settings closes first if a new one needs its port, as
    ///   from 127.0.0.1:25 to 0.0.0.0:25. Nobody can reload each node twice for a version.
    private func reloadReception(
        _ fresh: Settings, _ rules: AdmissionRules, movesPortsOf old: Settings?
    ) async throws(SettingsRefusal) {
        let wanted = fresh.listeners.map(\.address)
        var between = old
        between?.listeners.removeAll { listener in
            !wanted.contains(listener.address)
                && wanted.contains { $0.port != 0 && $0.port == listener.address.port }
        }
        guard let old, let between, between.listeners != old.listeners else {
            return try await self.listen(fresh, rules)
        }
        try await self.listen(between, self.services.admission.rules)
        do {
            try await self.listen(fresh, rules)
        } catch {
            try await self.listen(old, self.services.admission.rules)
            throw error
        }
    }

    private func listen(
        _ settings: Settings, _ rules: AdmissionRules
    ) async throws(SettingsRefusal) {
        do {
            for place in try await self.reception.reload(settings, admission: rules).get() {
                say("listening smtp \(Endpoint(host: "\(place.address)", port: place.port))")
            }
        } catch {
            throw SettingsRefusal(of: error)
        }
    }
}

extension Server {
    /// Begins to look at the drop folder, and at all that expires.
    func startWatching(_ settings: Settings) async {
        await self.pickup.use(settings)
        self.services.lookups.start()
        await self.services.status.watchExpiry { await self.loadedCertificates() }
        self.services.doctor.watchOwnRecords { [delivery] check, problem in
            delivery.noteOwnCheck(
                source: check.source, senderDomain: check.senderDomain, problem: problem)
        }
    }

    private func loadedCertificates() async -> LoadedCertificates {
        var loaded = LoadedCertificates(self.inForce.withLock { $0 })
        for store in self.reception.servedCertificates { loaded.add(store, use: "smtp") }
        loaded.add(self.api.servedCertificates, use: "api")
        loaded.add(self.admin.servedCertificates, use: "admin")
        loaded.add(issued: self.services.certificates.shared.issued)
        if let file = self.started.cluster?.certificate,
            let (context, rejection) = await self.node.access.peerCertificate()
        {
            loaded.add(context, files: [file], rejection, use: "cluster")
        }
        return loaded
    }
}

extension SettingsRefusal {
    init(of error: any Error) {
        switch error {
        case let fault as ReceptionFault: self.init(fault.advice)
        case let failure as ListenFailure: self.init(failure.advice)
        case let error as ResolverError: self.init(error.advice)
        case _: self.init("\(error)")
        }
    }
}
