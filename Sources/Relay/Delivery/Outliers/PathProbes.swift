// PathProbes.swift - tests whether this node can reach a destination, without sending mail.
//
// A node that fails to reach a destination gets no more mail for it, so mail cannot show that the
// node has recovered. The node sends a probe instead. A probe opens a new connection within the
// provider's limits, and proceeds like a delivery up to the login. No message waits for the result.
// A probe with several targets succeeds if it reaches any target, and fails if all targets fail. An
// unclear result is not reported.
//
// For example, a wrong MTU lets a node's short commands pass, but drops the packets of a message.
// After such a loss, the probe also sends a `NOOP` with 1,600 bytes of padding. Any reply shows
// that full packets arrive again.

import MailPolicy
import NIOCore
import QueueModel
import Synchronization

/// Collects the results of one probe's targets, from any loop.
final class ProbeRun: Sendable {
    enum Result {
        case reached
        /// The host has refused the connection because of our rate or reputation.
        case turnedAway(PathFailure)
        case failed(PathFailure)
    }

    /// The time is short, so that several hosts are tried before the probe counts as stalled.
    static let connectTime = Duration.milliseconds(2500)

    /// This command fills a packet. Any reply, even "line too long", shows that it has arrived.
    static let padding = "NOOP \(String(repeating: "x", count: 1600))\r\n"

    let probe: PathProbe
    private let answer: @Sendable (PathFailure?) -> Void
    private let failures = Atomic(0)

    /// - Parameter answer: gets nil for each target that is reached, or the last failure of all.
    init(_ probe: PathProbe, answer: @escaping @Sendable (PathFailure?) -> Void) {
        self.probe = probe
        self.answer = answer
    }

    func add(_ result: Result) {
        switch result {
        case .reached: self.answer(nil)
        case .turnedAway(let failure):
            self.add(self.probe.needsWelcome ? .failed(failure) : .reached)
        case .failed(let failure):
            guard self.failures.add(1, ordering: .relaxed).newValue == self.probe.targets.count
            else { return }
            self.answer(failure)
        }
    }
}

extension Routing {
    /// Returns the path's next host, or nil if no route has this name any more.
    func nextHost(of path: MailPath) -> NextHost? {
        let group = QueueGroup(path.destination)
        guard !path.isRoute else {
            let host = group.hostWithoutProvider
            let mark = host.firstRange(of: TLSOverrides.mark)?.lowerBound
            let domain = mark.flatMap { self.table.tlsOverrides.domain(withSuffix: host[$0...]) }
            let hop =
                self.table.hop(named: String(host))
                ?? self.table.hop(named: String(host[..<(mark ?? host.endIndex)]))
            return hop.map { self.nextHost(by: $0, to: domain ?? "") }
        }
        return self.nextHost(by: nil, to: group.bareHost)
    }
}

extension RecipientBatch {
    var probeRun: ProbeRun? {
        if case .probe(let probe) = self.work { probe.run } else { nil }
    }

    /// Whether it is a probe that must show that full packets arrive.
    var needsPadding: Bool { self.probeRun?.probe.symptom == .transfer }
}
