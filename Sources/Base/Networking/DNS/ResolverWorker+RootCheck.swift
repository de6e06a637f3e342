// ResolverWorker+RootCheck.swift - runs the test that switches DNSSEC validation on.
//
// The root has no TXT record. Proving that needs its keys and a signed denial, so the test also
// fails with forwarders that drop only the denials.
//
// The test then repeats its question over TCP. A key set can outgrow UDP, as the root's does in a
// rollover. Without TCP, validation would then fail, and all direct mail would wait.

import Primitives

extension ResolverWorker {
    /// Tests again, because the servers or the settings are new.
    ///
    /// - Parameter validator: is used if no test is wanted.
    func resetRootCheck(otherwise validator: UnboundContext?) {
        self.rootCheck = RootCheck(isWanted: self.configuration.checksRoot)
        self.rootResult = nil
        let now = SystemClock.bootTime()
        if self.rootCheck.lookup(at: now) { return self.beginRootCheck(now) }
        self.change(validator: validator)
        self.tell(.unwanted)
    }

    func beginRootCheck(_ now: Instant) {
        self.recent.forget()
        do {
            self.change(validator: try UnboundContext(self.configuration, isStrict: true))
            self.accept(PendingLookup(.rootCheck, []), now)
        } catch {
            self.rootResult = DNSResult(
                failure: DNSFailure(.overloaded, "\(error.detail); \(error.remedy)"))
        }
    }

    /// Takes the result of the test's present query. Returns true if another query follows.
    func continueRootCheck(_ lookup: PendingLookup) -> Bool {
        let part = lookup.parts[0]
        guard var result = part.result else { return false }
        if part.usesTCP {
            result.secure = true
            result.failure = result.failure.map { DNSFailure(.server, "over TCP, \($0.reason)") }
        } else if result.secure, result.failure == nil {
            let next = QuestionPart(lookup, part.type, part.name)
            next.usesTCP = true
            lookup.parts = [next]
            self.begin(next)
            return true
        }
        self.rootResult = result
        return false
    }

    /// Not from a callback of libunbound, whose context may be deleted here.
    func endRootCheck(_ now: Instant) {
        guard let deadline = self.rootCheck.deadline, self.rootResult != nil || now >= deadline
        else { return }
        let silence = DNSFailure(.timeout, "no answer in time; the test needs UDP and TCP")
        let result = self.rootResult ?? DNSResult(failure: silence)
        self.rootResult = nil
        switch self.rootCheck.end(isSecure: result.secure && result.failure == nil, at: now) {
        case .passed: return self.tell(.working)
        case .failed: self.tell(.unavailable(result.failure?.reason ?? "no trust anchor for it"))
        case .unreached: break
        }
        do {
            self.change(validator: try UnboundContext.beforeRootCheck(self.configuration))
        } catch {
            // `dnssec = true` demands validation, so the strict context stays.
            self.change(validator: self.validator)
        }
    }

    private func tell(_ state: Resolver.DNSSEC) {
        // A reason names libunbound's port, which differs from test to test.
        if case (.unavailable, .unavailable) = (state, self.toldDNSSEC) { return }
        guard state != self.toldDNSSEC else { return }
        self.toldDNSSEC = state
        self.configuration.dnssec(state)
    }
}
