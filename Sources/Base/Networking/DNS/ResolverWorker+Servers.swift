// ResolverWorker+Servers.swift - sends queries to DNS servers and handles their responses.

import DequeModule
import Primitives

extension ResolverWorker {
    func begin(_ part: QuestionPart) {
        part.round += 1
        part.failure = nil
        if self.beginValidation(part) { return }
        let now = SystemClock.bootTime()
        part.servers = part.only.map { [$0] } ?? self.servers
        for server in part.servers where server.health.needsTrial(at: now) {
            self.accept(PendingLookup(.trial(server), []), now)
        }
        let places = part.servers.indices
        part.failover = ServerFailover(
            places.filter { !part.servers[$0].health.isResting }
                + places.filter { part.servers[$0].health.isResting })
        self.step(part, part.failover.next())
    }

    private func step(_ part: QuestionPart, _ step: ServerFailover.Step) {
        switch step {
        case .ask(let place): self.outbox.append((part, place, part.round))
        case .wait: return
        case .giveUp:
            let failure = part.failure ?? DNSFailure(.server, "no DNS server can be asked")
            self.finish(part, DNSResult(failure: failure))
        }
    }

    func send(_ now: Instant) {
        self.sent.expire(at: now)
        while self.sent.hasRoom, let next = self.outbox.popFirst() {
            if next.part.isOver || next.part.round != next.round { continue }
            self.ask(next.part, next.place, now)
        }
    }

    private func ask(_ part: QuestionPart, _ place: Int, _ now: Instant) {
        let server = part.servers[place]
        let message: [UInt8]
        switch part.lookup.origin {
        case .validator(_, let question, _):
            message = question
        case .question, .trial, .rootCheck:
            let id = UInt16.random(in: 0 ... .max)
            guard
                let question = DNSMessage.question(
                    part.name, part.type, id: id, isPlain: server.isPlain)
            else {
                var result = DNSResult()
                result.noDomain = true
                self.finish(part, result)
                return
            }
            message = question
        }
        let attempt = Attempt(
            part, server, place: place, at: now, self.sent.begin(at: now), self.arrivals)
        part.latest = attempt
        self.failoverTimers.add(attempt, at: now)
        server.ask(message, attempt)
    }

    func expireAttempts(_ now: Instant) {
        while let attempt = self.failoverTimers.popDue(now) {
            if attempt.isAnswered { continue }
            let part = attempt.part
            if !part.usesTCP { self.note(silenceFor: attempt, now) }
            if part.isOver || part.latest !== attempt { continue }
            self.step(part, part.failover.next())
        }
    }

    private func note(silenceFor attempt: Attempt, _ now: Instant) {
        let server = attempt.server
        var isTrial = false
        if case .trial = attempt.part.lookup.origin { isTrial = true }
        if server.health.unanswered(since: attempt.sent, isTrial: isTrial, at: now) {
            self.accept(PendingLookup(.trial(server), []), now)
        }
        self.tellSilence()
    }

    // MARK: - Answers

    func takeArrivals() {
        var attempts: [Attempt] = []
        swap(&attempts, &self.arrivals.attempts)
        guard !attempts.isEmpty else { return }
        let now = SystemClock.bootTime()
        for attempt in attempts {
            self.sent.end(attempt.youth)
            let part = attempt.part
            // A test restarts the lookups, so this answer is not used unvalidated.
            if case .answer(let message) = attempt.outcome,
                [0, 3].contains(message.withUnsafeBytes { DNSMessage.code(of: $0) }),
                self.rootCheck.answered(at: now)
            {
                self.beginRootCheck(now)
            }
            let isCurrent = !part.isOver && part.round == attempt.round
            switch attempt.outcome {
            case .none: continue
            case .answer(let message):
                attempt.server.health.heard(at: now)
                self.tellSilence()
                if isCurrent { self.take(message, for: part, attempt) }
            case .failure(let reason):
                if !part.usesTCP { attempt.server.health.failed() }
                if isCurrent { self.fail(part, attempt, DNSFailure(.server, reason)) }
            }
        }
    }

    private func take(_ message: [UInt8], for part: QuestionPart, _ attempt: Attempt) {
        let code = message.withUnsafeBytes { DNSMessage.code(of: $0) }
        if case .validator = part.lookup.origin {
            part.reply = message
            // libunbound handles FORMERR itself.
            if code == 0 || code == 1 || code == 3 {
                self.finish(part, DNSResult())
            } else {
                self.fail(part, attempt, DNSFailure(.server, ""))
            }
            return
        }
        if code == 1, !attempt.isPlain {
            attempt.server.isPlain = true
            self.outbox.append((part, attempt.place, part.round))
            return
        }
        let result = message.withUnsafeBytes { DNSMessage.read($0, part.type) }
        if let failure = result.failure {
            self.fail(part, attempt, failure)
        } else if let alias = result.alias {
            self.follow(alias, part)
        } else {
            self.finish(part, result)
        }
    }

    private func fail(_ part: QuestionPart, _ attempt: Attempt, _ failure: DNSFailure) {
        part.failure = failure
        self.step(part, part.failover.serverFailed(attempt.place))
    }

    /// Follows a CNAME. A non-recursive server returns only the alias.
    private func follow(_ alias: String, _ part: QuestionPart) {
        part.aliases += 1
        guard part.aliases <= Resolver.Limits.aliases, DNSName.canBeAsked(alias) else {
            let failure = DNSFailure(.server, "the aliases of the name lead nowhere")
            self.finish(part, DNSResult(failure: failure))
            return
        }
        part.name = alias
        self.begin(part)
    }
}
