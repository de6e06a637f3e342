// DemoFaults.swift - kills and restarts nodes when the user asks, and says what follows.

import CommandIO
import Glibc

extension DemoRun {
    var hasMajority: Bool {
        self.processes.running.count { $0 != nil } * 2 > self.folder.nodes.count
    }

    func killLeader() {
        guard let place = self.folder.nodes.firstIndex(where: { $0.name == self.leader }),
            self.processes.running[place] != nil
        else { return self.terminal.tell("no node leads now") }
        self.kill([place], "the leader, node \(self.folder.nodes[place].name)")
    }

    /// Takes the zone that has lost a node already, so that one zone's loss stays one.
    func killZone() {
        let running = self.processes.running
        let living = self.folder.zones.filter { $0.places.contains { running[$0] != nil } }
        let damaged = living.first { $0.places.contains { running[$0] == nil } }
        let leading = living.first {
            $0.places.contains { self.folder.nodes[$0].name == self.leader }
        }
        guard let zone = damaged ?? leading ?? living.first else {
            return self.terminal.tell("no node runs")
        }
        guard let name = zone.name else {
            return self.terminal.tell("zones need --nodes 3 or more")
        }
        self.kill(zone.places.filter { running[$0] != nil }, "all of zone \(name)")
    }

    private func kill(_ places: [Int], _ what: String) {
        self.terminal.tell("kill -9 of \(what)")
        self.killed.formUnion(places)
        self.processes.signal(SIGKILL, to: places)
    }

    func restart() {
        let dead = self.folder.nodes.indices.filter { self.processes.running[$0] == nil }
        if dead.isEmpty { self.terminal.tell("all nodes run") }
        for place in dead {
            do {
                try self.processes.start(place)
                self.terminal.tell("node \(self.folder.nodes[place].name) is started again")
            } catch {
                self.terminal.tell(error.message)
            }
        }
    }

    func sayGone(_ end: NodeProcesses.End) {
        let name = self.folder.nodes[end.place].name
        let remedy = self.hasKeys ? "r" : "kill -USR1 \(getpid())"
        if self.killed.remove(end.place) == nil {
            self.terminal.tell(
                "node \(name) (pid \(end.pid)) is gone: \(end.text). It stays down; start it "
                    + "again with: \(remedy)")
        }
        if name == self.leader { self.leaderLostAt = secondsNow() }
        guard self.killed.isEmpty else { return }
        guard self.hasMajority else {
            (self.awaited, self.leaderLostAt) = (nil, nil)
            return self.terminal.tell(
                "no majority is left. Clients are told to try again, and accepted mail waits on "
                    + "the disks; go on with: \(remedy)")
        }
        self.awaited = (self.books.drawn, secondsNow())
    }

    func sayLeader() {
        guard let leader = self.leader, let pid = self.pid(of: leader) else { return }
        let after = self.leaderLostAt.map { ", after \(Self.tenths(secondsNow() - $0)) s" } ?? ""
        self.leaderLostAt = nil
        self.terminal.tell(
            "node \(leader) leads now" + (self.hasKeys ? after : "; kill it with: kill -9 \(pid)"))
    }

    /// The point of the demo: the ledger, not the cluster, says that nothing is lost.
    func sayIfRecovered() {
        guard let (count, since) = self.awaited, count > 0, self.leaderLostAt == nil,
            !self.books.isMissingAny(below: count)
        else { return }
        self.awaited = nil
        self.terminal.tell(
            "all counted mail from before the kill has arrived, after "
                + "\(Self.tenths(secondsNow() - since)) s; nobody had to do anything")
    }

    private static func tenths(_ seconds: Double) -> Double { (seconds * 10).rounded() / 10 }
}
