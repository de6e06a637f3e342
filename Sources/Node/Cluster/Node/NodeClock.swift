// NodeClock.swift - compares the nodes' wall clocks, and goes by the majority's.
//
// Takes     peers' status reports; links going up and down.
// Gives     the correction of a wrong clock, and a symptom for each node that has one;
//           to NodeMachine, the peers whose clocks agree with this node's; the `clock` alarm.
// See       MajorityClock, NodeMachineClock, Docs/Guides/HighAvailability.md#clocks.

import Logging
import Networking
import NodeAPI
import Primitives
import Raft
import Replication
import Storage

extension RunningNode {
    /// Makes `SystemClock.wallTime` follow this node's cluster. Call before the node starts.
    package func correctProcessClock() {
        self.node.onLoop { $0.processClock = SystemClock.correction }
    }
}

extension NodeContext {
    /// This machine's clock, as in `MajorityClock`.
    var clockEpoch: WallTime { self.machineClock() + (Instant.zero - SystemClock.bootTime()) }

    /// Peers contradict this node's clock, and a voter that could decide has not been heard yet.
    var isClockUndecided: Bool {
        guard self.majorityClock.epoch == nil else { return false }
        let own = self.clockEpoch
        let heard = self.directory.clocks { _ in true } + [self.identity.incarnation]
        return !self.directory.clocks { !QueueClock.agrees($0 - own) }.isEmpty
            && !self.machine.configuration.voters.allSatisfy(heard.contains)
    }

    var clockSymptoms: [StatusReason] {
        guard let right = self.majorityClock.epoch else { return [] }
        let clocks = self.directory.peers.map { ($0.name, $0.clockEpoch) }
        return (clocks + [(self.identity.node, self.clockEpoch)]).compactMap { name, clock in
            guard let clock, self.majorityClock.rejects(clock) else { return nil }
            let seconds = (abs((clock - right).inMilliseconds) + 500) / 1000
            return StatusReason(
                .clockDiffers, on: name,
                "the clock of \(name) is \(seconds) s \(clock > right ? "ahead of" : "behind") "
                    + "the majority's")
        }
    }
}

extension Node {
    /// Called when a peer reports its clock, a link drops, or the voters may have changed.
    func compareClocks() {
        // First report a doubt raised during a turn, since the comparison may clear it.
        self.sayClock()
        let own = self.context.clockEpoch
        self.followMajority(own)
        self.context.machine.compareWallClocks(
            agreeing: self.directory.clocks { QueueClock.agrees($0 - own) },
            differing: self.directory.clocks { !QueueClock.agrees($0 - own) },
            isCorrected: self.context.majorityClock.isConfirmed)
        self.sayClock()
    }

    private func followMajority(_ own: WallTime) {
        guard self.mesh != nil else { return }
        let voters = self.context.machine.configuration.voters
        let clocks = voters.map { voter in
            voter == self.identity.incarnation
                ? own : self.directory.peers.first { $0.incarnation == voter }?.clockEpoch
        }
        self.context.majorityClock.compare(own: own, voters: clocks, at: SystemClock.bootTime())
        let epoch = voters == [self.identity.incarnation] ? nil : self.context.majorityClock.epoch
        self.context.correction.set(epoch: epoch, tolerance: QueueClock.agreementMax)
        self.processClock?.set(epoch: epoch, tolerance: QueueClock.agreementMax)
    }

    private func sayClock() {
        let isRaised = self.context.has(.clock)
        guard self.context.machine.isClockDoubted != isRaised else { return }
        guard !isRaised else {
            self.logger.notice("the wall clocks of a majority agree with this node's again")
            self.context.end(.clock)
            return
        }
        self.logger.error(
            """
            no majority of wall clocks agrees with this leader's clock, or none did when \
            all nodes stopped: downtime of the whole cluster is not counted, so retries and \
            expiry of queued mail are delayed by that downtime
            """,
            metadata: [
                "clocks": "\(self.clocksText)",
                "remedy": """
                Set the clocks of all nodes (chrony or ntp; `chronyc tracking` shows whether it \
                works). Nothing is lost; the alarm clears when a majority agrees.
                """,
            ])
        self.context.raise(
            .clock, "the clock of \(self.identity.node) does not agree with a majority of the nodes"
        )
    }

    private var clocksText: String {
        let lines = self.directory.peers.map { line in
            guard let clock = line.clockEpoch else { return "\(line.name) unknown" }
            let seconds = (clock - self.context.clockEpoch).inMilliseconds / 1000
            return "\(line.name) \(seconds < 0 ? "" : "+")\(seconds) s"
        }
        return lines.joined(separator: ", ")
    }
}
