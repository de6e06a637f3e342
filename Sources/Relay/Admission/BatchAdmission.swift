// BatchAdmission.swift - admits the messages of a batch concurrently.
//
// A message is accepted only after a disk sync and a commit to the replicated log. If a batch's
// messages were admitted one by one, each would wait for its own sync. So up to 64 messages are in
// progress at once, and share syncs and commits. Each message is accepted or refused independently,
// and the outcomes are returned in the order of the messages.
//
// For example, a batch of 1,000 starts 64 messages, and starts another whenever one finishes. If
// the queue times out for one message, the messages that have not started are refused as
// `unavailable`, since each of them would wait just as long.

package import MailPolicy
import NIOCore

/// An instance is confined to one event loop.
private final class BatchAdmission {
    enum Limit {
        /// At most this many messages are in progress. Each may have a connection to every filter.
        static let window = 64
    }

    private let service: AdmissionService
    private let messages: [WholeMessage]
    private let principal: Principal
    private let loop: any EventLoop  // existential: NIO's own type
    private let answer: ([AdmissionOutcome]) -> Void
    private var outcomes: [AdmissionOutcome?]
    private var started = 0
    private var running = 0
    /// The queue has not answered in time. The rest would each wait as long.
    private var isStalled = false

    init(
        _ service: AdmissionService, _ messages: [WholeMessage], of principal: Principal,
        on loop: any EventLoop, answer: @escaping ([AdmissionOutcome]) -> Void
    ) {
        (self.service, self.messages, self.principal) = (service, messages, principal)
        (self.loop, self.answer) = (loop, answer)
        self.outcomes = messages.map { _ in nil }
    }

    func proceed() {
        while self.started < self.messages.count, self.running < Limit.window, !self.isStalled {
            let index = self.started
            (self.started, self.running) = (index + 1, self.running + 1)
            self.service.admit(self.messages[index], of: self.principal, on: self.loop) { outcome in
                (self.outcomes[index], self.running) = (outcome, self.running - 1)
                if outcome.result == .failure(.queue(.timedOut)) { self.isStalled = true }
                self.proceed()
            }
        }
        guard self.running == 0 else { return }
        self.answer(self.outcomes.map { $0 ?? AdmissionOutcome(.failure(.queue(.unavailable))) })
    }
}

extension AdmissionService {
    /// Returns once each message is durably accepted, or refused.
    package func admit(
        _ messages: [WholeMessage], of principal: Principal
    ) async -> [AdmissionOutcome] {
        let loop = self.loops.next()
        return await withCheckedContinuation { continuation in
            loop.execute {
                BatchAdmission(self, messages, of: principal, on: loop) {
                    continuation.resume(returning: $0)
                }.proceed()
            }
        }
    }
}
