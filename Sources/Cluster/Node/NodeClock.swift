// NodeClock.swift - compares the nodes' wall clocks, which measure a full cluster stop.
//
// Takes     peers' status reports; links going up and down.
// Gives     to NodeMachine, the peers whose clocks agree with this node's; the `clock` alarm.
// See       NodeMachineClock (what it is for), Docs/Operations.md.

import Logging
import Primitives
import Raft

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
            no majority's wall clocks agree with that of this node, which leads, or none did when \
            all nodes stopped: the time for which all stand still is not counted, and mail that \
            waits is tried, and expires, later by that time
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
        let lines = self.directory.lines.map { line in
            guard let ahead = line.clockAhead else { return "\(line.name) unknown" }
            let seconds = ahead.inMilliseconds / 1000
            return "\(line.name) \(seconds < 0 ? "" : "+")\(seconds) s"
        }
        return lines.joined(separator: ", ")
    }
}
