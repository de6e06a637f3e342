// SickNodeFaults.swift - a node that runs, and cannot do a part of its work.
//
// Checked   while the fault lasts, the other nodes name the node and accepted mail arrives.
//           Afterwards the cluster gets healthy without a command.
// See       DiskFaults and ClockFaults for slow and hung disks and for wrong clocks.

import Foundation
import Testing

extension FaultStory {
    /// Longer than a cached answer of DNS and a connect's time-out together.
    private static let patience = 120.0

    func sicken(_ fault: Fault) throws {
        let place = try self.choose(leads: self.draw(below: 2) == 0)
        // As in a hoster's firewall, open connections go on.
        let connects = "OUTPUT -d \(NodeNetwork.outsideAddress) -p tcp --syn -j"
        switch fault {
        case .portRefused:
            try self.endure(place, rule: "\(connects) REJECT --reject-with tcp-reset")
        case .portDropped: try self.endure(place, rule: "\(connects) DROP")
        case .largePacketsLost:
            try self.endure(place, rule: "INPUT -i peers -m length ! --length 0:1400 -j DROP")
        case .dnsSilent, .dnsLying, .noTrustStore: try self.harmService(fault, place)
        case .readOnlyDisk: try self.refuseWrites(place)
        case .deadFilter: try self.killFilter(place)
        case .noDescriptors: try self.takeDescriptors(place)
        case _: throw Failure("\(fault) is of another kind")
        }
        try self.fleet.waitUntilHealthy(seconds: Self.patience)
    }

    private func endure(_ place: Int, rule: String) throws {
        let network = try self.network
        try network.nodes[place].call(["iptables", "-A"] + rule.components(separatedBy: " "))
        defer { network.mendOrSay() }
        try self.endure(place)
    }

    private func endure(_ place: Int) throws {
        let isNamed = try eventually(within: Self.patience) {
            try self.fleet.nodes.indices.filter { $0 != place }.allSatisfy { other in
                let reasons = try self.fleet.nodes[other].cluster()["reasons"] as? [[String: Any]]
                return (reasons ?? []).contains { $0["node"] as? String == Fleet.names[place] }
            }
        }
        #expect(isNamed, "\(Fleet.names[place]) is not named: \(self.fleet.story)")
        self.step("named")
        try self.outlast("sick")
        self.expectArrivals()
    }

    /// All that was accepted since this fault began.
    private func expectArrivals() {
        let promises = self.clients.promises.current
        let began = promises.begins[promises.part]
        var missing = Set(promises.accepted.lazy.filter { $0.value == promises.part }.map(\.key))
        var read = self.sink.arrivals.with { $0.lastIndex { $0.at < began - 1 } ?? 0 }
        let haveArrived = eventually(within: Self.patience) {
            let new = self.sink.arrivals.with { Array($0[read...]) }
            read += new.count
            missing.subtract(new.map(\.marker))
            return missing.isEmpty
        }
        #expect(haveArrived, "\(missing.count) wait for a sick node: \(self.fleet.story)")
        self.step("arrived")
    }

    private func harmService(_ fault: Fault, _ place: Int) throws {
        guard let services = self.services else { throw Failure("this needs namespaces") }
        if fault == .noTrustStore {
            // A process keeps the authorities that it has read.
            try self.fleet.nodes[place].stop(seconds: 30)
            try services.setTrustStore(place, isEmpty: true)
            try self.fleet.nodes[place].start()
        }
        services.setResolver(place, lies: fault == .dnsLying)
        let network = try self.network
        if fault == .dnsSilent {
            try network.nodes[place].call("iptables", "-A", "INPUT", "-p", "udp", "-j", "DROP")
        }
        self.clients.promises.with { $0.domain = NodeServices.domain }
        defer { self.clients.promises.with { $0.domain = ClusterPromises().domain } }
        try self.endure(place)
        try network.mend()
        services.setResolver(place, lies: false)
        try services.setTrustStore(place, isEmpty: false)
        // The node's probes need mail for this route.
        try self.fleet.waitUntilHealthy(seconds: Self.patience)
    }

    private func refuseWrites(_ place: Int) throws {
        try self.whileDiskMayFail(place) {
            try self.disks[place].use(
                syncs: .milliseconds(0), writes: .milliseconds(0), code: EROFS)
            defer { self.disks[place].mendOrSay() }
            try self.endure(place)
        }
    }

    private func takeDescriptors(_ place: Int) throws {
        guard let process = self.fleet.nodes[place].process else { throw Failure("no process") }
        let pid = "--pid=\(process.pid)"
        let usual = try run("prlimit", [pid, "--nofile", "--output=SOFT", "--noheadings"])
            .outputText.filter(\.isNumber)
        try self.whileDiskMayFail(place) {
            #expect(try run("prlimit", [pid, "--nofile=4:"]).status == 0)
            try self.endure(place)
            if process.isRunning { _ = try run("prlimit", [pid, "--nofile=\(usual):"]) }
        }
    }

    /// A node ends when its storage fails. It is then started again, as systemd would.
    private func whileDiskMayFail(_ place: Int, _ body: () throws -> Void) throws {
        try body()
        let node = self.fleet.nodes[place]
        guard let process = node.process, !process.isRunning else { return }
        let ended = try process.wait(seconds: Fleet.timeout)
        #expect(ended.status == 70, "\(ended.errorText.suffix(2000))")
        node.kill()
        try node.start()
    }

    /// One node's file gives the filter to all nodes, so each machine runs a copy of it.
    private func killFilter(_ place: Int) throws {
        let spaces = try self.network.nodes
        let usual = self.fleet.nodes[place].settings.extra
        var filters = try spaces.map(NodeServices.filter)
        defer { for filter in filters { filter.stop() } }
        let address = "inet:127.0.0.1:\(NodeServices.filterPort)"
        // A starting node does not submit an edit that another node has made and undone.
        let name = "own\(self.records.count)"
        try self.restart(place) {
            $0.extra += "\n[[filter]]\nname = \"\(name)\"\naddress = \"\(address)\"\n"
        }
        try self.expectMail("armed")
        filters[place].stop()
        try self.endure(place)
        filters[place] = try NodeServices.filter(in: spaces[place])
        try self.fleet.waitUntilHealthy(seconds: Self.patience)
        try self.fleet.waitUntilReady()
        self.endWatch()
        try self.restart(place) { $0.extra = usual }
    }
}
