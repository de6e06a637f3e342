// OutlierTable.swift - the replicated record of which nodes fail on which paths.
//
// An outlier is a node that fails where other nodes succeed, for example because its port 25 is
// blocked. No node can detect that alone. Nodes therefore report their results with the log command
// `reach`, and this table has a `PathRecord` for each path with failures. A path is one IP pool's
// mail to one destination. A special path stands for the pool's mail to all domains.
//
// For example, node A reports a failure at example.org, and B reports a success. The record now
// keeps mail for example.org away from A. If A also fails a probe of several working domains, A is
// set aside for all domains, unless A is the last node that can send the pool's mail. A later
// successful probe clears these failures.
//
// A sweep removes old failures every 10 seconds. Above `idleMax` records, it also removes the
// records of domains that have no queued mail.
//
// See       PathRecord (the rules), NodeConstraints (who gets the mail), ProbeSchedule;
//           Docs/Internals/Delivery.md#outliers.

package import Charges
package import Primitives
import QueueModel
import Tables

package struct OutlierTable {
    /// Beyond so many records, those of destinations without mail are dropped.
    static let idleMax = 4096
    static let sweepInterval = Duration.seconds(10)

    var paths: [MailPath: PathRecord] = [:]
    /// The dictionary has each node's `SourceMap.Member.stated`.
    var addresses: [UInt16: [String]] = [:]
    /// The time of the next sweep is zero while there are no records.
    var sweepAt = QueueTime.zero

    func encode(into writer: inout ByteWriter) {
        guard !self.paths.isEmpty || !self.addresses.isEmpty else { return }
        writer.time(self.sweepAt)
        writer.varint(self.addresses.count)
        for (node, addresses) in self.addresses.sorted(by: { $0.key < $1.key }) {
            writer.varint(UInt64(node))
            writer.list(addresses)
        }
        for (path, record) in self.paths.sorted(by: { $0.key < $1.key }) {
            path.encode(into: &writer)
            record.encode(into: &writer)
        }
    }

    mutating func restore(from reader: inout ByteReader, nodes: Int) throws(CodecError) {
        self.sweepAt = try reader.unboundedTime()
        for _ in 0..<(try reader.count(atMost: nodes)) {
            let node = UInt16(try reader.count(atMost: nodes - 1))
            self.addresses[node] = try reader.list(atMost: ReachReport.addressesMax)
        }
        while reader.remaining > 0 {
            let path = try MailPath(from: &reader)
            self.paths[path] = try PathRecord(from: &reader, nodes: nodes)
        }
    }
}

extension MailQueue {
    /// The members whose mail without a pool has the limits of their own public address.
    package var publicAddresses: [NodeName: String] {
        self.outliers.sourceMap(in: self.roster).members.reduce(into: [:]) {
            $0[$1.name] = $1.publicAddress
        }
    }

    mutating func take(_ report: ReachReport, by session: SessionID) -> CommandResult {
        guard let index = self.roster.openSessionIndex(of: session) else {
            return .refused(.sessionClosed)
        }
        let (node, now) = (self.roster.sessions[index].node, self.time)
        switch report {
        case .sendsFrom(let addresses):
            self.outliers.addresses[node] = addresses.isEmpty ? nil : addresses
        case .failed(let path, let failure, let delivery):
            let slot = delivery.map { self.core.slot(of: $0) } ?? Slot.none
            let sender = slot == Slot.none ? nil : self.senderName(of: slot)
            self.edit(path) { $0.fail(node, failure, sender: sender, at: now) }
        case .confirmed(let path, let failure):
            let time = self.settings.suspensionFirst
            self.edit(path) { $0.confirm(node, failure, at: now, for: time) }
        case .probeFailed(let path, let failure) where path.isAllDomains:
            self.setAside(index, forAll: path, failure)
        case .probeFailed(let path, let failure):
            self.edit(path) { $0.failProbe(node, failure, at: now) }
        case .reached(let path, _, _) where path.isAllDomains:
            guard self.outliers.paths[path]?[node] != nil else { break }
            // Each record changes by itself, so their order does not matter.
            for other in self.outliers.paths.keys where other.allDomains == path && !other.isRoute {
                self.edit(other) { $0.failures.removeAll { $0.node == node && $0.isProven } }
            }
        case .reached(let path, let proof, let seconds):
            self.edit(path) { $0.reach(node, proof, seconds: seconds, at: now) }
        }
        return .done
    }

    /// Sets the node aside for all domains, unless it is the last node that can send the pool's
    /// mail.
    private mutating func setAside(_ index: Int, forAll path: MailPath, _ failure: PathFailure) {
        let (node, now, record) = (
            self.roster.sessions[index].node, self.time, self.outliers.paths[path]
        )
        let hasOther = self.roster.sessions.indices.contains {
            $0 != index && self.maySend($0, on: path)
                && record?[self.roster.sessions[$0].node] == nil
        }
        guard hasOther else { return }
        let since = record?[node]?.since ?? now
        self.edit(path) {
            $0.failures.removeAll { $0.node == node }
            $0.failures.append(
                NodeFailure(
                    node: node, failure: failure, standing: .setAside, since: since, at: now))
        }
    }

    private mutating func edit(_ path: MailPath, _ change: (inout PathRecord) -> Void) {
        var record = self.outliers.paths[path] ?? PathRecord()
        change(&record)
        self.outliers.paths[path] = record.isUnused(at: self.time) ? nil : record
        if self.outliers.paths.isEmpty { self.outliers.sweepAt = .zero }
    }

    /// Forgets old failures. Each record changes by itself, so their order does not matter.
    mutating func sweepOutliers() {
        guard !self.outliers.paths.isEmpty, self.outliers.sweepAt <= self.time else { return }
        let (now, isFull) = (self.time, self.outliers.paths.count > OutlierTable.idleMax)
        self.outliers.sweepAt = now + OutlierTable.sweepInterval
        for path in self.outliers.paths.keys {
            let isDropped =
                isFull && !path.isAllDomains && !path.isRoute && !self.hasMail(on: path)
            self.edit(path) { record in
                if isDropped { record = PathRecord() }
                record.failures.removeAll { !$0.isCurrent(at: now) }
            }
        }
    }

    private func hasMail(on path: MailPath) -> Bool {
        let slot = self.core.destinations.find(path.destination)
        return slot != Slot.none && self.core.destinations[slot].live > 0
    }

    func senderName(of slot: UInt32) -> String {
        self.core.sender(ofLane: self.core[slot].lane).name
    }

    /// Call when a recipient of the delivery was accepted.
    mutating func sampleControl(_ slot: UInt32) {
        guard self.roster.sessions.count > 1, self.outbox.admitsSample(at: self.time) else {
            return
        }
        let (path, sender) = (self.path(of: slot), self.senderName(of: slot))
        self.outbox.add(.delivered(path, sender: sender))
    }
}

extension OutlierTable {
    package func sourceMap(in roster: NodeRoster) -> SourceMap {
        var map = SourceMap()
        for index in roster.nodes.indices where roster.nodes[index].isMember {
            map.members.append(
                SourceMap.Member(
                    name: roster.nodes[index].name, list: roster.nodes[index].sources,
                    stated: self.addresses[UInt16(index)] ?? [],
                    delivers: roster.sessions.contains {
                        Int($0.node) == index && roster.delivers($0)
                    })
            )
        }
        return map
    }

    /// Returns the nodes that have lately failed to reach this destination, as `Attribute.node`.
    func unsoundNodes(on path: MailPath, in roster: NodeRoster) -> [String] {
        guard !self.paths.isEmpty else { return [] }
        let paths = path.isRoute ? [path] : [path, path.allDomains]
        return paths.flatMap { self.paths[$0]?.failures ?? [] }
            .filter { $0.excludes(nil) }
            .map { roster.source(ofNode: $0.node) }
    }
}
