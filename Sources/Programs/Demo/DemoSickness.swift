// DemoSickness.swift - makes a node sick and well again, and says what the cluster makes of it.

import API
import CommandIO

extension DemoRun {
    var sickPlace: Int? { self.uplinks.firstIndex { !$0.isOpen } }

    func toggleSickness() async {
        guard self.sickPlace == nil else { return await self.heal() }
        guard let place = self.processes.running.lastIndex(where: { $0 != nil }) else {
            return self.terminal.tell("no node runs")
        }
        let name = self.folder.nodes[place].name
        self.uplinks[place].close()
        self.patient = (name, false, secondsNow())
        self.terminal.tell(
            "node \(name) is sick: it runs and takes mail, but its connections to all providers\n"
                + "  are refused, as if its hoster had closed port 25. End that with: s")
    }

    func heal() async {
        guard let place = self.sickPlace else { return }
        let name = self.folder.nodes[place].name
        do {
            try await self.uplinks[place].open()
            self.patient?.since = secondsNow()
            self.terminal.tell("the port of node \(name) is open again; the cluster is not told")
        } catch {
            self.terminal.tell("cannot open the port of node \(name): \(error)")
        }
    }

    /// Repeats the cluster's own status, so it tells nothing that has not happened.
    func sayDiagnosis(_ status: ClusterDocument) {
        guard let (name, isNamed, since) = self.patient, self.pid(of: name) != nil else { return }
        let reason = status.reasons.first { $0.node == name }
        let seconds = Int(secondsNow() - since)
        if let reason, !isNamed, self.sickPlace != nil {
            self.patient?.isNamed = true
            self.terminal.tell("after \(seconds) s the status says: \(reason.sentence)")
        } else if reason == nil, isNamed, self.sickPlace == nil {
            self.patient = nil
            self.terminal.tell(
                "node \(name) is well again after \(seconds) s; nobody had to do anything")
        }
    }
}
