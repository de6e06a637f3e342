// ProviderService+Sources.swift - `source list`, `source pause` and `source resume`, on any node.
//
// Durable   a pause or its end is committed before the answer. Each node obeys it when it applies
//           that entry, and finishes the transactions that it has begun.
// See       SourceStates.swift (what is shown); SourceChoice.swift (what a pause does to mail).

import API
import Charges
import Cluster
package import HTTPServer
import Logging
import Primitives
import QueueModel
import Throttle

extension RouteList<ProviderService> {
    package static var sources: Self {
        var routes = Self()
        routes.add(API.listSources) { service, _, _ in
            SourceStates(try await service.snapshot()).document
        }
        routes.add(API.pauseSource) { service, call, input in
            let done = try await service.pauseSource(input.body)
            await call.audit("source address paused by an operator", done.auditFacts)
            return done
        }
        routes.add(API.resumeSource) { service, call, input in
            let done = try await service.resumeSource(input.body)
            await call.audit("source address resumed by an operator", done.auditFacts)
            return done
        }
        return routes
    }
}

extension SourceChangeDocument {
    fileprivate var auditFacts: Logger.Metadata {
        var facts: Logger.Metadata = ["source": "\(self.source)", "changed": "\(self.changed)"]
        facts["provider"] = self.provider.map { "\($0)" }
        return facts
    }
}

extension ProviderService {
    fileprivate func snapshot() async throws -> ThrottleSnapshot {
        let settings = self.throttle
        return try await self.node.read { queue, now in ThrottleSnapshot(settings, queue, at: now) }
    }

    fileprivate func pauseSource(_ request: SourceRequest) async throws -> SourceChangeDocument {
        let (throttle, source, providers) = try await self.resolve(request)
        var done = SourceChangeDocument()
        done.source = source
        done.provider = providers[0]
        var count = throttle.table.charges.all(at: throttle.now).count {
            $0.rule == .pausedByOperator
        }
        for provider in providers {
            let key = Charge(pausing: source, provider: provider, at: throttle.now).key
            guard throttle.table.charges[key]?.isInForce(at: throttle.now) != true else { continue }
            guard count < Charge.pausesMax else {
                throw APIError(
                    .conflict,
                    "a cluster can have \(Charge.pausesMax) pauses; resume an address first")
            }
            count += 1
            let isChanged = try await self.change(key) { table, now in
                guard table.charges[key]?.isInForce(at: now) != true else { return nil }
                var charge = Charge(pausing: source, provider: provider, at: now)
                charge.version = table[key]?.version ?? 0
                return charge.record
            }
            if isChanged { done.changed += 1 }
        }
        let states = SourceStates(try await self.snapshot())
        done.isPoolPaused = !states.pausedPools(of: source, at: done.provider).isEmpty
        return done
    }

    fileprivate func resumeSource(_ request: SourceRequest) async throws -> SourceChangeDocument {
        let (throttle, source, providers) = try await self.resolve(request)
        let states = SourceStates(throttle)
        let isForAll = providers[0] == nil
        guard isForAll || !states.isPaused(source, at: nil) else {
            throw APIError(
                .conflict,
                "\(source) is paused for all providers; resume it without naming a provider")
        }
        var done = SourceChangeDocument()
        done.source = source
        done.provider = providers[0]
        let unpooled = throttle.unpooledSources
        // A node's name and its public address mean the same, unless nodes share that address.
        let member = throttle.sourceMap.members.filter {
            $0.names.last == source || $0.publicAddress == source
        }.only
        let names = Set(member?.names ?? [source])
        let pausedAs = [source, member?.names.last]
        let isMeant = { (key: ThrottleKey) in
            (isForAll || providers.contains(key.provider))
                && !names.isDisjoint(with: SourceStates.sources(of: key, unpooled: unpooled))
        }
        for charge in throttle.table.charges.all(at: throttle.now)
        where charge.rule != .dkimRecordLost && charge.rule != .warmUpReserve
            && (charge.rule != .pausedByOperator || pausedAs.contains(charge.attributes[.source]))
            && (isMeant(charge.subject) || isMeant(charge.sourceKey))
        {
            if try await self.end(charge) { done.changed += 1 }
        }
        for key in throttle.table.records.map(\.key) where isMeant(key) {
            let provider = throttle.settings.directory.provider(named: key.provider)
            if try await self.resume(key, provider) { done.changed += 1 }
        }
        await self.recentProviders.forget()
        return done
    }

    /// Finds the address and the providers that a request names. A next hop can be several
    /// providers, and a single nil stands for all providers.
    private func resolve(_ request: SourceRequest) async throws
        -> (throttle: ThrottleSnapshot, source: String, providers: [String?])
    {
        try await self.node.awaitCurrentState()
        let (throttle, loads) = try await self.throttleAndLoads()
        let source = try SourceStates(throttle).source(named: request.source, throttle)
        guard let text = request.provider else { return (throttle, source, [nil]) }
        let name = try RouteList<any ProviderServing>.subject(text).name
        var providers = QueueGroup.isHop(name) ? self.providers(ofHop: name, throttle, loads) : []
        if providers.isEmpty {
            providers = [try await self.findProvider(name, throttle, loads).provider]
        }
        return (throttle, source, providers.map(\.name))
    }
}

extension SourceStates {
    /// Accepts any spelling of an IP address, also in brackets, and a node's name.
    fileprivate func source(named text: String, _ throttle: ThrottleSnapshot) throws(APIError)
        -> String
    {
        var name = text.split(whereSeparator: \.isWhitespace).joined(separator: " ")
        if name.hasPrefix("["), name.hasSuffix("]") { name = String(name.dropFirst().dropLast()) }
        if name.lowercased().hasPrefix("ipv6:") { name = String(name.dropFirst(5)) }
        if name.hasPrefix("node ") { name = String(name.dropFirst(5)) }
        let source = IPAddress(name)?.description ?? ThrottleKey.source(ofNode: name)
        if self.sources.contains(source) { return source }
        var hint = "posthouse source list shows the addresses"
        if let member = throttle.sourceMap.members.first(where: { $0.name == name }),
            let own = member.sources.first
        {
            if member.publicAddress != nil { return source }
            hint = "node \(name) has addresses of its own, such as \(own); specify one of them"
        } else if self.sources.contains(where: { $0.hasPrefix("node ") }) {
            hint += "; a node without a known address is paused by its name"
        }
        throw APIError(
            .noSuchSource,
            "\(String(text.prefix(100)).debugDescription) is not a source address; \(hint)")
    }
}
