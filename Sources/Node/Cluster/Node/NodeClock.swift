// NodeClock.swift - compares the nodes' wall clocks, which measure a full cluster stop.
//
// Takes     peers' status reports; links going up and down.
// Gives     to NodeMachine, the peers whose clocks agree with this node's; the `clock` alarm.
// See       NodeMachineClock (what it is for), Docs/Guides/HowItWorks.md.

import Logging
import Primitives
import Raft
import Replication

extension Node {
    /// Called when a peer reports its clock, a link drops, or the voters may have changed.
    func compareClocks() {
        // First report a doubt raised during a turn, since the comparison may clear it.
        self.sayClock()
        self.context.machine.compareWallClocks(
            agreeing: self.directory.clocks { QueueClock.agrees($0) },
            differing: self.directory.clocks { !QueueClock.agrees($0) })
        self.sayClock()
    }

    private func sayClock() {
        let isRaised = self.alarms.contains(.clock)
        guard self.context.machine.isClockDoubted != isRaised else { return }
        guard !isRaised else {
            self.logger.notice("the wall clocks of a majority agree with this node's again")
            self.end(.clock)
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
                works). Nothing is lost; the alarm ends when a majority agrees.
                """,
            ])
        self.raise(.clock)
    }

    private var clocksText: String {
        let lines = self.directory.peers.map { line in
            guard let ahead = line.clockAhead else { return "\(line.name) unknown" }
            let seconds = ahead.inMilliseconds / 1000
            return "\(line.name) \(seconds < 0 ? "" : "+")\(seconds) s"
        }
        return lines.joined(separator: ", ")
    }
}
