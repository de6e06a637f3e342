// ResolverWorker+Validation.swift - DNSSEC validation by libunbound, over our own transport.
//
// libunbound's only forwarder is our loopback socket. Its queries are sent on like any other, so
// the same server order and failover apply.
//
//   question ─▶ libunbound ─▶ loopback ─▶ DNS servers ─▶ loopback ─▶ libunbound ─▶ answer

import CUnbound
import DequeModule
import Glibc
import Primitives

/// The callback context of a libunbound query, retained manually while the query is pending.
private final class Validation {
    unowned let worker: ResolverWorker
    let part: QuestionPart
    let round: Int
    let youth: RecentQuery

    init(_ worker: ResolverWorker, _ part: QuestionPart, _ youth: RecentQuery) {
        self.youth = youth
        self.worker = worker
        self.part = part
        self.round = part.round
    }
}

extension ResolverWorker {
    /// Returns false if the query is to go to the servers directly.
    func beginValidation(_ part: QuestionPart) -> Bool {
        guard !part.usesTCP else { return false }
        switch (part.lookup.origin, self.validator) {
        case (.rootCheck, let validator?): self.validate(part, validator, SystemClock.bootTime())
        case (.question(let question), .some):
            let isForDANE = question.kind.isForDANE && !question.followsUnsigned
            guard part.only == nil, self.configuration.validates || isForDANE else { return false }
            self.unvalidated.append((part, part.round))
        case (.question(let question), nil):
            guard case .proof(let type) = question.kind else { return false }
            // Other proofs follow a secure MX answer, so validation has ended in between.
            let failure = DNSFailure(.overloaded, "DNSSEC validation was interrupted")
            self.finish(part, type == .mx ? DNSResult() : DNSResult(failure: failure))
        case (.rootCheck, nil), (.validator, _), (.trial, _): return false
        }
        return true
    }

    func sendValidations(_ now: Instant) {
        guard self.rootCheck.deadline == nil else { return }
        self.validating.expire(at: now)
        while self.validating.hasRoom, let next = self.unvalidated.popFirst() {
            if next.part.isOver || next.part.round != next.round { continue }
            // If validation was turned off, a new round has already gone to the servers.
            if let validator { self.validate(next.part, validator, now) }
        }
    }

    private func validate(_ part: QuestionPart, _ validator: UnboundContext, _ now: Instant) {
        let youth = self.validating.begin(at: now)
        let box = Unmanaged.passRetained(Validation(self, part, youth))
        var id: Int32 = 0
        let result = ub_resolve_async(
            validator.pointer, part.name, part.type.rawValue, 1, box.toOpaque(),
            { argument, error, result in
                defer { ub_resolve_free(result) }
                guard let argument else { return }
                let box = Unmanaged<Validation>.fromOpaque(argument).takeRetainedValue()
                box.worker.validating.end(box.youth)
                guard box.part.round == box.round else { return }
                box.part.validation = nil
                box.worker.finish(box.part, DNSResult(box.part.type, error, result))
            }, &id)
        guard result == UB_NOERROR.rawValue else {
            box.release()
            self.finish(part, DNSResult(part.type, result, nil))
            return
        }
        part.validation = (id, box.toOpaque())
    }

    /// Replaces the context, because libunbound can neither clear its cache nor change options.
    func renewValidator() {
        guard self.validator != nil, self.rootCheck.deadline == nil,
            // If this fails, the old context goes on validating.
            let fresh = try? UnboundContext(self.configuration, isStrict: self.rootCheck.hasPassed)
        else { return }
        self.change(validator: fresh)
    }

    /// A cancelled query gets no callback, so its context is released here.
    func cancelValidation(_ lookup: PendingLookup) {
        for part in lookup.parts {
            guard let (id, box) = part.validation, let validator else { continue }
            part.validation = nil
            part.round += 1
            if ub_cancel(validator.pointer, id) == UB_NOERROR.rawValue {
                Unmanaged<Validation>.fromOpaque(box).release()
            }
        }
    }

    /// - Parameter sources: as `validator.sources` made them.
    func process(_ validator: UnboundContext, _ sources: ArraySlice<pollfd>) {
        guard let results = sources.first else { return }
        if results.revents != 0 {
            let result = ub_process(validator.pointer)
            // This fails only if libunbound's thread has died, so that no answer would ever come.
            invariant(result == UB_NOERROR.rawValue, "libunbound hands over its results")
        }
        let now = SystemClock.bootTime()
        for source in sources.dropFirst() where source.revents != 0 {
            for (message, peer) in validator.forwarder.questions(at: source.fd) {
                self.accept(
                    PendingLookup(.validator(validator, message: message, from: peer), []), now)
            }
        }
    }
}
