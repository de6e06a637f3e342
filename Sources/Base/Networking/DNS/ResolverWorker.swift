// ResolverWorker.swift - runs lookups: coalesces duplicates and answers each once, by a deadline.
//
// Takes     questions from the inbox; what servers and libunbound answer.
// Gives     answers to event loops.
// Never     touched by another thread than its own; blocked by anything but `poll`.
// See       ResolverWorker+Servers (who is asked), ResolverWorker+Validation (libunbound).

import DequeModule
import Glibc
import Primitives

final class ResolverWorker {
    let inbox: ResolverInbox
    let timeout: Duration
    let recent: DNSCache
    private(set) var configuration: Resolver.Configuration
    /// The configured servers. If empty, the system's servers are used.
    private var configured: [DNSServerAddress]
    var validator: UnboundContext?
    var servers: [NameServer] = []
    let arrivals = Arrivals()
    /// Queries that wait for room in `sent`.
    var outbox = Deque<(part: QuestionPart, place: Int, round: Int)>()
    var sent = BurstLimiter()
    /// The same for libunbound.
    var unvalidated = Deque<(part: QuestionPart, round: Int)>()
    var validating = BurstLimiter()
    var rootCheck = RootCheck(isWanted: false)
    /// The answer to the running root check.
    var rootResult: DNSResult?
    var toldDNSSEC = Resolver.DNSSEC.unwanted

    private var pendingLookups: [Question: PendingLookup] = [:]
    /// Not begun yet.
    private var waiting = Deque<PendingLookup>()
    private var inFlight = 0
    private var deadlines: TimerQueue<PendingLookup>
    private var secondFamily = TimerQueue<PendingLookup>(after: Resolver.Limits.secondFamily)
    var failoverTimers = TimerQueue<Attempt>(after: Resolver.Limits.failoverDelay)
    private var lastExpiry = Instant.zero
    /// The servers last reported as unresponsive.
    private var told: [String] = []
    private var system: WatchedNames

    init(_ start: ResolverStart, _ inbox: ResolverInbox, recent: DNSCache) {
        self.inbox = inbox
        self.configuration = start.configuration
        self.configured = start.servers
        self.validator = start.validator
        self.timeout = start.configuration.timeout
        self.recent = recent
        self.deadlines = TimerQueue(after: start.configuration.timeout)
        self.system = WatchedNames(start.configuration.systemFile)
    }

    /// Until the inbox says stop.
    func run() {
        self.resetRootCheck(otherwise: self.validator)
        while true {
            self.poll()
            self.takeArrivals()
            let news = self.inbox.take()
            if let start = news.start {
                self.use(start)
            } else if news.forgets {
                self.renewValidator()
            }
            let now = SystemClock.bootTime()
            if !news.questions.isEmpty || !self.pendingLookups.isEmpty { self.lookAtSystem(now) }
            for (question, waiter) in news.questions { self.accept(question, waiter, now) }
            self.endRootCheck(now)
            self.expire(now)
            self.launch(now)
            self.sendValidations(now)
            self.send(now)
            if news.stopping {
                self.stop()
                return
            }
        }
    }

    private func poll() {
        var sources = [pollfd(fd: self.inbox.wake, events: Int16(POLLIN), revents: 0)]
        if let validator { sources += validator.sources }
        let first = sources.count
        var owners: [AresChannel] = []
        for server in self.servers { server.addSources(to: &sources, &owners) }
        let ready = Glibc.poll(&sources, nfds_t(sources.count), self.pause())
        invariant(ready >= 0 || errno == EINTR, "poll on descriptors of ours")
        guard ready > 0 else { return }
        if let validator { self.process(validator, sources[1..<first]) }
        for (source, owner) in zip(sources[first...], owners) where source.revents != 0 {
            owner.process(source)
        }
    }

    /// Milliseconds until something is due, rounded up; -1: nothing.
    private func pause() -> Int32 {
        if !self.arrivals.attempts.isEmpty || self.rootResult != nil { return 0 }
        self.deadlines.trim { $0.isOver }
        self.failoverTimers.trim { $0.isAnswered }
        self.secondFamily.trim { $0.isOver }
        let times = [
            self.deadlines.next, self.failoverTimers.next, self.secondFamily.next,
            self.outbox.isEmpty ? nil : self.sent.next(),
            self.rootCheck.deadline ?? (self.unvalidated.isEmpty ? nil : self.validating.next()),
        ]
        guard let next = times.compactMap({ $0 }).min() else { return -1 }
        let left = (next - SystemClock.bootTime()).inMilliseconds
        // The system's servers may change while a question waits.
        return Int32(clamping: min(max(0, left), WatchedNames.interval.inMilliseconds) + 1)
    }

    // MARK: - Questions

    private func accept(_ question: Question, _ waiter: Waiter, _ now: Instant) {
        guard DNSName.canBeAsked(question.name) else {
            waiter.take(.noName(question.kind))
            return
        }
        // Only an MX lookup begins a test, so that the lookups that follow it share its verdict.
        if question.kind == .mx, !DNSName.isLocalhost(question.name), self.rootCheck.lookup(at: now)
        {
            self.beginRootCheck(now)
        }
        if let lookup = self.pendingLookups[question] {
            lookup.waiters.append(waiter)
            return
        }
        // The answer may have been cached while this question was in the inbox.
        if let known = self.recent.answer(to: question) {
            waiter.take(known)
            return
        }
        let lookup = PendingLookup(.question(question), [waiter])
        self.pendingLookups[question] = lookup
        self.deadlines.add(lookup, at: now)
        self.waiting.append(lookup)
    }

    /// Starts an internal flight without queueing: a trial, or a libunbound query that belongs to
    /// another lookup.
    func accept(_ lookup: PendingLookup, _ now: Instant) {
        self.deadlines.add(lookup, at: now)
        self.count(lookup)
        self.begin(lookup)
    }

    private func count(_ lookup: PendingLookup) {
        lookup.hasBegun = true
        self.inFlight += 1
    }

    private func launch(_ now: Instant) {
        while self.inFlight < Resolver.Limits.inFlight, let lookup = self.waiting.popFirst() {
            if lookup.isOver { continue }
            self.count(lookup)
            self.begin(lookup)
        }
    }

    private func begin(_ lookup: PendingLookup) {
        switch lookup.origin {
        case .validator: lookup.parts = [QuestionPart(lookup, .a, "")]
        // The name servers of the root.
        case .trial(let server): lookup.parts = [QuestionPart(lookup, .ns, ".", only: server)]
        case .rootCheck: lookup.parts = [QuestionPart(lookup, .txt, ".")]
        case .question(let question):
            switch question.kind {
            case .mx:
                if DNSName.isLocalhost(question.name) {
                    self.end(lookup, .mx(.noRecords, lifetime: nil))
                    return
                }
                lookup.parts = [QuestionPart(lookup, .mx, question.name)]
            case .v4, .addresses:
                if DNSName.isLocalhost(question.name) {
                    self.end(lookup, self.loopback(ipv6: question.kind == .addresses))
                    return
                }
                lookup.parts = self.families(lookup, question.name, question.kind == .addresses)
            case .host(let ipv6):
                self.beginHost(lookup, question.name, ipv6: ipv6)
                return
            case .texts(let type), .proof(let type):
                lookup.parts = [QuestionPart(lookup, type, question.name)]
            case .absentMX:
                lookup.parts = self.servers.map {
                    QuestionPart(lookup, .mx, question.name, only: $0)
                }
            case .absentAddresses:
                lookup.parts = self.servers.flatMap { server in
                    [.aaaa, .a].map { QuestionPart(lookup, $0, question.name, only: server) }
                }
            }
        }
        for part in lookup.parts { self.begin(part) }
    }

    private func families(_ lookup: PendingLookup, _ name: String, _ ipv6: Bool) -> [QuestionPart] {
        let types: [DNSType] = ipv6 ? [.aaaa, .a] : [.a]
        return types.map { QuestionPart(lookup, $0, name) }
    }

    private func loopback(ipv6: Bool) -> Answer {
        let own = IPAddress(v4: 0x7F00_0001)
        return .addresses(
            .addresses(ipv6 ? [IPAddress(v6: 0, 1), own] : [own], secure: false), lifetime: nil)
    }

    // MARK: - Hosts of the settings

    /// Resolves like the system resolver: first the hosts file, then the search list.
    private func beginHost(_ lookup: PendingLookup, _ name: String, ipv6: Bool) {
        let text = self.configuration.hostsFile.flatMap { SystemFile.text($0) } ?? ""
        let known = HostsFile.addresses(of: name, in: text).filter { ipv6 || $0.isV4 }
        if !known.isEmpty {
            self.end(lookup, .addresses(.addresses(known, secure: false), lifetime: nil))
        } else if DNSName.isLocalhost(name) {
            self.end(lookup, self.loopback(ipv6: ipv6))
        } else {
            lookup.candidates = self.system.names.candidates(for: name)
                .filter { DNSName.canBeAsked($0) }.reversed()
            self.tryNextCandidate(lookup, ipv6: ipv6)
        }
    }

    private func tryNextCandidate(_ lookup: PendingLookup, ipv6: Bool) {
        guard let name = lookup.candidates.popLast() else {
            let answer = lookup.failure.map { AddressAnswer.failed($0) } ?? .noDomain
            self.end(lookup, .addresses(answer, lifetime: nil))
            return
        }
        lookup.parts = self.families(lookup, name, ipv6)
        for part in lookup.parts { self.begin(part) }
    }

    // MARK: - Answers

    func finish(_ part: QuestionPart, _ result: DNSResult) {
        if part.isOver { return }
        part.result = result
        let lookup = part.lookup
        if lookup.parts.allSatisfy({ $0.result != nil }) {
            self.conclude(lookup)
        } else if lookup.hasAddresses, part.only == nil {
            // The other family may be late, or its server broken.
            self.secondFamily.add(lookup, at: SystemClock.bootTime())
        }
    }

    private func conclude(_ lookup: PendingLookup) {
        let missing = DNSResult(failure: DNSFailure(.timeout, "no answer in time"))
        let results = lookup.parts.map { $0.result ?? missing }
        switch lookup.origin {
        case .validator(let context, let message, let peer):
            context.forwarder.answer(
                lookup.parts[0].reply ?? DNSMessage.serverFailure(to: message), to: peer)
            self.end(lookup, nil)
        case .trial: self.end(lookup, nil)
        case .rootCheck:
            if !self.continueRootCheck(lookup) { self.end(lookup, nil) }
        case .question(let question):
            if let first = results.first { self.recent.noteAbsence(in: first, to: question) }
            switch question.kind {
            case .mx: self.end(lookup, DNSResult.mx(results[0]))
            case .proof: self.end(lookup, DNSResult.proof(results[0]))
            case .texts:
                let found = results[0]
                self.end(
                    lookup, .texts(found.failure.map { .failure($0) } ?? .success(found.texts)))
            case .v4, .addresses: self.end(lookup, DNSResult.addresses(results))
            case .absentMX, .absentAddresses:
                let servers = lookup.parts.compactMap { $0.only?.address }
                self.end(lookup, DNSResult.absence(Array(zip(servers, results))))
            case .host(let ipv6):
                let answer = DNSResult.addresses(results)
                if case .addresses(.addresses, _) = answer { return self.end(lookup, answer) }
                if case .addresses(.failed(let failure), _) = answer { lookup.failure = failure }
                self.cancelValidation(lookup)
                self.tryNextCandidate(lookup, ipv6: ipv6)
            }
        }
    }

    private func end(_ lookup: PendingLookup, _ answer: Answer?) {
        self.cancelValidation(lookup)
        lookup.isOver = true
        lookup.parts = []
        if lookup.hasBegun { self.inFlight -= 1 }
        if case .question(let question) = lookup.origin {
            self.pendingLookups[question] = nil
            if let answer { self.recent.store(answer, to: question) }
        }
        if let answer { for waiter in lookup.waiters { waiter.take(answer) } }
        lookup.waiters = []
    }
}

// MARK: - Time and change

extension ResolverWorker {
    private func expire(_ now: Instant) {
        while let lookup = self.secondFamily.popDue(now) {
            // A configured host's lookup may have moved on to the next search-list name.
            if !lookup.isOver, lookup.hasAddresses { self.conclude(lookup) }
        }
        while let lookup = self.deadlines.popDue(now) {
            if lookup.isOver { continue }
            self.giveUp(lookup)
        }
        self.expireAttempts(now)
        if now - self.lastExpiry >= .seconds(1) {
            self.lastExpiry = now
            for server in self.servers { server.expire(at: now) }
        }
    }

    private func giveUp(_ lookup: PendingLookup) {
        guard case .question(let question) = lookup.origin else { return self.conclude(lookup) }
        let reason = "no answer of the DNS servers in \(self.timeout.inMilliseconds / 1000) s"
        self.end(lookup, .failed(DNSFailure(.timeout, reason), question.kind))
    }

    /// New settings.
    private func use(_ start: ResolverStart) {
        let staysProven =
            self.rootCheck.hasPassed && start.configuration.checksRoot
            && start.servers == self.configured
            && start.configuration.trustAnchor == self.configuration.trustAnchor
        self.configuration = start.configuration
        self.configured = start.servers
        self.system = WatchedNames(start.configuration.systemFile)
        self.recent.forget()
        if staysProven { return self.renewValidator() }
        self.resetRootCheck(otherwise: start.validator)
    }

    private func lookAtSystem(_ now: Instant) {
        let servers = self.system.names.servers
        guard self.system.hasChanged(at: now) else { return }
        self.recent.forget()
        guard self.configured.isEmpty, self.system.names.servers != servers else {
            return
        }
        var validator: UnboundContext?
        if self.configuration.validates {
            // Drop the old servers' cached data. These settings have worked before.
            guard let fresh = try? UnboundContext.beforeRootCheck(self.configuration) else {
                return
            }
            validator = fresh
        }
        self.resetRootCheck(otherwise: validator)
    }

    /// Restarts pending lookups with the new servers.
    func change(validator: UnboundContext?) {
        let open = self.deadlines.elements.filter { !$0.isOver && !$0.parts.isEmpty }
        for lookup in open { self.cancelValidation(lookup) }
        self.validator = validator
        self.useServers()
        for lookup in open {
            switch lookup.origin {
            case .validator, .trial, .rootCheck: self.conclude(lookup)
            case .question(let question):
                switch question.kind {
                case .absentMX, .absentAddresses:
                    self.end(lookup, .absence(.disputed("the DNS servers have changed")))
                case .mx, .v4, .addresses, .host, .texts, .proof:
                    for part in lookup.parts where part.result == nil { self.begin(part) }
                }
            }
        }
    }

    private func useServers() {
        let addresses = self.configured.isEmpty ? self.system.names.servers : self.configured
        let old = self.servers
        self.servers = addresses.map { address in
            old.first { $0.address == address } ?? NameServer(address, timeout: self.timeout)
        }
        for server in old where !self.servers.contains(where: { $0 === server }) { server.close() }
        self.tellSilence()
    }

    /// Reports the unresponsive servers if that list has changed.
    func tellSilence() {
        let silent = self.servers.filter(\.health.isResting).map { "\($0.address)" }
        guard silent != self.told else { return }
        self.told = silent
        self.configuration.silence(silent)
    }

    private func stop() {
        let failure = DNSFailure(.overloaded, "the resolver is stopped")
        for lookup in self.deadlines.elements where !lookup.isOver {
            self.cancelValidation(lookup)
            if case .question(let question) = lookup.origin {
                self.end(lookup, .failed(failure, question.kind))
            } else {
                self.end(lookup, nil)
            }
        }
        for server in self.servers { server.close() }
        self.arrivals.attempts = []
    }
}
