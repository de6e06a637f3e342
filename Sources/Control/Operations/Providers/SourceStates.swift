// SourceStates.swift - the state of each source address, for `source list`, the status and `why`.
//
// Takes     the charges, the throttle records and the addresses of all members.
// Gives     each address's restrictions, and one status note for each restricted address.
// Cost      one pass over the charges and the throttle records.

import API
import Charges
import NodeAPI
import Primitives
import QueueModel
import SMTP
import Throttle

struct SourceStates {
    typealias Restriction = SourcesDocument.Restriction

    /// The sender domains or providers that one sentence names.
    private static let namesMax = 3

    private let throttle: ThrottleSnapshot
    /// The charges in force, by source.
    private let charges: [String: [Charge]]

    init(_ throttle: ThrottleSnapshot) {
        self.throttle = throttle
        let all = throttle.table.charges.all(at: throttle.now).filter {
            // The pauses of our own mail are shown with the provider's limits.
            $0.attributes[.source] != nil && $0.rule != .warmUpReserve
                && (!$0.rule.isPause || $0.attributes.isIncoming)
        }
        self.charges = Dictionary(grouping: all) { $0.attributes[.source] ?? "" }
    }

    /// The addresses of all members, and former addresses that still have a charge.
    var sources: Set<String> {
        self.throttle.presentSources.union(self.charges.keys)
    }

    func charges(on source: String) -> [Charge] { self.charges[source] ?? [] }

    /// The members' addresses that several providers have found on a block list.
    var listedSources: Set<String> {
        self.throttle.presentSources.filter { source in
            self.charges(on: source).contains { $0.rule == .addressListed }
        }
    }

    /// Returns the warning about a wrong host name, if that name explains why a provider refuses
    /// the addresses of this throttle record.
    func causeOfRefusal(_ tuner: ThrottleTuner) -> StatusReason.Identity? {
        let key = tuner.key
        guard key.senderDomain == nil, tuner.state.replies.last?.replyClass == .policyAuth
        else { return nil }
        let sources = Self.sources(of: key, unpooled: self.throttle.unpooledSources)
        let areMisnamed = sources.allSatisfy { source in
            self.charges(on: source).contains { Self.cause(of: $0.rule) == .hostName }
        }
        guard areMisnamed, let first = sources.first else { return nil }
        return .init(ProblemKind.sourceRefused.rawValue, .init(.source, first))
    }

    /// - Parameter provider: nil asks only for a pause at all providers.
    func isPaused(_ source: String, at provider: String?) -> Bool {
        self.charges(on: source).contains {
            $0.rule == .pausedByOperator && [nil, provider].contains($0.attributes[.provider])
        }
    }

    /// Returns the pools of this address in which no delivering node has an address left. The
    /// empty name stands for nodes without pools.
    func pausedPools(of source: String, at provider: String?) -> [String] {
        let map = self.throttle.sourceMap
        let names = map.members.flatMap { $0.list.pools.isEmpty ? [""] : $0.list.pools.map(\.name) }
        return Set(names).sorted().filter { name in
            let places = map.places(of: name)
            return places.allSatisfy { $0.names.contains { self.isPaused($0, at: provider) } }
                && places.contains { $0.names.contains(source) }
        }
    }

    // MARK: The list.

    var document: SourcesDocument {
        var nodes: [String: Set<String>] = [:]
        var pools: [String: Set<String>] = [:]
        for member in self.throttle.sourceMap.members {
            for source in member.names { nodes[source, default: []].insert(member.name) }
            for pool in member.list.pools {
                for source in pool.addresses { pools[source, default: []].insert(pool.name) }
            }
        }
        let stops = self.providerStops
        var all: [(state: SourcesDocument.State, shown: SourcesDocument.Source)] = []
        for name in self.sources.sorted(by: Self.precedes) {
            var source = SourcesDocument.Source()
            let restrictions = self.restrictions(self.charges(on: name)) + (stops[name] ?? [])
            let state = self.state(of: name, restrictions)
            source.source = name
            source.state = state.rawValue
            source.nodes = nodes[name]?.sorted() ?? []
            source.pools = pools[name]?.sorted() ?? []
            source.restrictions = Array(restrictions.prefix(SourcesDocument.restrictionsMax))
            source.restrictionCount = restrictions.count
            all.append((state, source))
        }
        var document = SourcesDocument()
        document.sources = SourcesDocument.State.allCases.flatMap { state in
            all.filter { $0.state == state }.map(\.shown)
        }
        return document
    }

    /// A shorter text comes first, so that 192.0.2.9 precedes 192.0.2.10.
    private static func precedes(_ one: String, _ other: String) -> Bool {
        (one.utf8.count, one) < (other.utf8.count, other)
    }

    private func state(of source: String, _ restrictions: [Restriction]) -> SourcesDocument.State {
        if self.isPaused(source, at: nil) { return .paused }
        if restrictions.contains(where: { !$0.has(.byOperator, .deferred, .rate) }) {
            return .refused
        }
        return restrictions.isEmpty ? .open : .limited
    }

    /// The blocks and pauses of throttle records, by source. Nodes without a pool share a record.
    private var providerStops: [String: [Restriction]] {
        let unpooled = self.throttle.unpooledSources
        var stops: [String: [Restriction]] = [:]
        for tuner in self.throttle.allTuners where tuner.key.senderDomain == nil {
            let record = tuner.record
            guard tuner.isBlocked || record.pausedUntil > self.throttle.now,
                let note = self.throttle.note(on: tuner) ?? self.throttle.stopNote(on: tuner)
            else { continue }
            var stop = Restriction()
            let isRate = tuner.state.replies.last?.replyClass == .rateLimited
            stop.cause = (isRate ? Restriction.Cause.rate : .blocked).rawValue
            stop.provider = record.key.provider
            stop.isOfOneClient = tuner.pause?.attributes[.client] != nil
            stop.since =
                record.stoppedSince == .zero ? nil : self.throttle.text(record.stoppedSince)
            stop.nextProbe = self.throttle.text(record.pausedUntil)
            stop.reply = record.reason?.summary
            stop.sentence =
                "\(providerTitle(record.key.provider)) \(isRate ? "limits" : "blocks") it"
            stop.remedy = note.remedy
            for source in Self.sources(of: record.key, unpooled: unpooled) {
                stops[source, default: []].append(stop)
            }
        }
        return stops
    }

    /// Returns the addresses that a throttle record stops.
    static func sources(of key: ThrottleKey, unpooled: Set<String>) -> [String] {
        switch key.source {
        case "": unpooled.sorted()
        case "IPv4": unpooled.filter { !$0.contains(":") }.sorted()
        case "IPv6": unpooled.filter { $0.contains(":") || $0.hasPrefix("node ") }.sorted()
        case let source: [source]
        }
    }

    /// The most important first. A charge for all providers makes the same charge for one provider
    /// redundant.
    private func restrictions(_ charges: [Charge]) -> [Restriction] {
        let all = charges.map(self.restriction)
        let general = Set(
            all.filter { $0.provider == nil }.map { "\($0.cause) \($0.senderDomain ?? "")" })
        return Restriction.Cause.allCases.flatMap { cause in
            all.filter { $0.has(cause) }
        }
        .filter {
            $0.provider == nil || $0.has(.byOperator)
                || !general.contains("\($0.cause) \($0.senderDomain ?? "")")
        }
        .withoutDuplicates(by: \.sentence)
    }

    private func restriction(_ charge: Charge) -> Restriction {
        let source = charge.attributes[.source] ?? ""
        let provider = charge.attributes[.provider]
        let domain = charge.attributes[.senderDomain] ?? ""
        let resume = "posthouse source resume \(Self.word(source))"
        let refusers = Self.list((provider.map { [$0] } ?? charge.providers).map(providerTitle))
        let isLookup = charge.rule == .spfByLookup || charge.rule == .nameByLookup
        var shown = Restriction()
        let cause = Self.cause(of: charge.rule)
        switch cause {
        case .byOperator:
            shown.sentence =
                "an operator has paused it" + (provider.map { " for \(providerTitle($0))" } ?? "")
            shown.remedy =
                resume + (provider.map { " --provider \(shellWord(providerTitle($0)))" } ?? "")
        case .spf:
            shown.sentence =
                isLookup
                ? "it is not in the SPF record of \(domain)"
                : "mail from \(domain) fails SPF at \(refusers)"
            shown.remedy =
                "add the address to the SPF record of \(domain); posthouse dns "
                + "\(shellWord(domain)) prints the record, with --account for an account's domain"
        case .hostName:
            shown.sentence =
                isLookup ? "DNS records are missing" : "its host name is refused by \(refusers)"
            shown.remedy =
                isLookup
                ? "publish the records that posthouse doctor names"
                : "give the address a reverse name (PTR) that resolves to it, and use that name "
                    + "in EHLO; posthouse doctor checks both"
        case .blockList:
            shown.sentence = "it is on a block list, according to \(refusers)"
            shown.remedy = Advice.blocked.remedy(then: resume)
        case .blocked:
            shown.sentence = "incoming mail is blocked by \(refusers)"
            shown.remedy = "check the forwarded mail and the reply, then \(resume)"
        case .rate:
            shown.sentence = "incoming mail is limited by \(refusers)"
            shown.remedy = "wait, or \(resume)"
        case .deferred:
            shown.sentence = "only this address is deferred by \(refusers)"
            shown.remedy = "wait, or fix the problem that the reply describes and then \(resume)"
        }
        shown.cause = cause.rawValue
        shown.provider = provider
        shown.senderDomain = charge.attributes[.senderDomain]
        shown.isOfOneClient = charge.attributes[.client] != nil
        shown.since = self.throttle.text(charge.since)
        shown.nextProbe = cause == .byOperator || isLookup ? nil : self.throttle.text(charge.until)
        shown.reply = isLookup ? charge.reason?.lines.first : charge.reason?.summary
        return shown
    }

    private static func cause(of rule: ChargeRule) -> Restriction.Cause {
        if rule == .pausedByOperator { return .byOperator }
        if rule == .blocked { return .blocked }
        if rule == .limited { return .rate }
        if rule == .spfByLookup || rule.threshold.kind == .spf { return .spf }
        if rule == .nameByLookup || rule.threshold.kind == .hostName { return .hostName }
        return rule.threshold.kind == .listed ? .blockList : .deferred
    }

    /// Returns the source as an argument of a command.
    static func word(_ source: String) -> String {
        shellWord(source.hasPrefix("node ") ? String(source.dropFirst(5)) : source)
    }

    static func list(_ names: [String]) -> String {
        names.prefix(Self.namesMax).joined(separator: ", ")
            + (names.count > Self.namesMax ? " and others" : "")
    }

    // MARK: Notes.

    /// Returns at most one warning about refusals and one note about pauses for each address.
    ///
    /// - Parameter provider: if set, only what concerns mail for this provider.
    func notes(at provider: String? = nil) -> [StatusReason] {
        guard !self.charges.isEmpty else { return [] }
        var notes: [StatusReason] = []
        var pausedPools: Set<String> = []
        // An address that has left with its node concerns no mail.
        let present = Set(self.throttle.sourceMap.members.flatMap(\.names))
        for source in present.intersection(self.charges.keys).sorted(by: Self.precedes) {
            let all = self.restrictions(
                self.charges(on: source).filter {
                    provider == nil || [nil, provider].contains($0.attributes[.provider])
                })
            let pauses = all.filter { $0.has(.byOperator) }
            // A deferring provider has the note `set_aside`, and a blocking one `source_blocked`.
            let refusals = all.filter { restriction in
                !restriction.has(.byOperator, .deferred)
                    && restriction.provider.map {
                        self.throttle.tuner(ThrottleKey(provider: $0, source: source)).isBlocked
                    } != true
            }
            notes += self.note(.sourceRefused, on: source, refusals).asArray
            notes += self.note(.sourcePaused, on: source, pauses).asArray
            for pause in pauses {
                let place = provider ?? pause.provider
                for pool in self.pausedPools(of: source, at: place)
                where pausedPools.insert(pool).inserted {
                    notes.append(Self.note(onPool: pool, at: place, remedy: pause.remedy))
                }
            }
        }
        return notes
    }

    private func note(_ label: ProblemKind, on source: String, _ all: [Restriction])
        -> StatusReason?
    {
        guard let first = all.first else { return nil }
        let nodes = self.throttle.sourceMap.members.filter { $0.names.contains(source) }.map(
            \.name)
        let node = nodes.only
        let name =
            source.hasPrefix("node ") ? source : source + (node.map { " of node \($0)" } ?? "")
        var sentence = "mail avoids \(name) where it can, because \(first.sentence)"
        if first.has(.blocked, .rate) {
            sentence = "mail waits unless it can avoid \(name), because \(first.sentence)"
        }
        if label == .sourcePaused {
            let extent = first.provider == nil ? "" : "partly "
            sentence = "\(name) is \(extent)out of use, because \(first.sentence)"
        }
        if all.count > 1 { sentence += " (\(all.count - 1) more in posthouse source list)" }
        return StatusReason(label, on: node, sentence, remedy: first.remedy).about(.source, source)
            .quoting(first.reply)
    }

    private static func note(onPool pool: String, at provider: String?, remedy: String)
        -> StatusReason
    {
        let whose = pool.isEmpty ? "" : " of pool \(pool)"
        let place = provider.map { " for \(providerTitle($0))" } ?? ""
        return StatusReason(
            .poolPaused, "an operator has paused all addresses\(whose), so mail\(place) waits",
            remedy: remedy
        ).about(.pool, pool.isEmpty ? "default" : pool)
    }
}

extension SourcesDocument.Restriction {
    /// Whether the restriction has one of these causes.
    fileprivate func has(_ causes: Cause...) -> Bool {
        causes.contains { $0.rawValue == self.cause }
    }
}
