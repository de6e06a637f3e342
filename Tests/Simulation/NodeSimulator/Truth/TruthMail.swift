// TruthMail.swift - clients' replies, final dots in flight, and what has come to the servers.
//
// See       invariants 1 (what 250 promises), 6 (two nodes never at once), 11 (connections to one
//           destination).

import Cluster
import MailQueue
import NIOCore
import Primitives
import QueueModel
import Replication
import Spool

extension Truth {
    /// A client is told 250.
    func accepted(_ queueID: QueueID, _ message: ClientMessage) {
        guard let place = self.places[queueID] else {
            return self.fail(1, "250 for \(queueID.text), which is not in the queue")
        }
        self.check(
            1, self.mail[place].content == message.content,
            "250 for another message under \(queueID.text)")
        self.promised.append(queueID)
        if self.unanswered.remove(queueID) != nil { self.checkSpan(of: queueID) }
        self.checkCopies(queueID, "at its 250")
    }

    /// At the end: each recipient has the message, or its sender a report, or an operator has
    /// dropped it. The first copy must keep the promise of a repeat that it has absorbed.
    func checkPromises() {
        let reported = Set(self.cleared.map(\.message))
        for record in self.promised.compactMap({ self.places[$0] }).map({ self.mail[$0] }) {
            let name = record.queueID.text
            self.check(1, record.isFinished, "\(name) was promised and has no end")
            self.check(
                1, !self.cancelled.contains(record.queueID), "\(name) was promised and is cancelled"
            )
            for index in record.recipients.indices {
                let carrier = self.carrier(of: index, in: record)
                let recipient = carrier.recipients[index]
                self.check(
                    1,
                    recipient.arrivals > 0 || recipient.isErased || carrier.hasNullSender
                        || carrier.mayBeDropped || reported.contains(carrier.queueID),
                    "\(name) was promised, did not arrive as \(carrier.queueID.text), "
                        + "and nobody was told")
            }
        }
    }

    // MARK: Final dots.

    /// Returns the place in `mail` of the message whose head begins this content.
    private func place(ofContent content: ByteBuffer) -> Int? {
        let line = String(decoding: content.readableBytesView.prefix { $0 != 0x0D }, as: UTF8.self)
        let word = line.split(whereSeparator: { $0 == " " || $0 == ";" }).last ?? ""
        let place = QueueID(text: String(word)).flatMap { self.places[$0] }
        self.check(1, place != nil, "a message is delivered and was never taken: \(line)")
        return place
    }

    private func indexes(of addresses: [String], at place: Int) -> [Int] {
        let recipients = self.mail[place].recipients
        // Delivery resolves the address of a report to the postmaster.
        guard !self.mail[place].isReport else { return [0] }
        return recipients.indices.filter { addresses.contains(recipients[$0].address) }
    }

    /// - Parameter isGuarded: a timeout limits how long the dot may be on its way.
    func dotWritten(_ content: ByteBuffer, in session: HostSession, isGuarded: Bool) {
        guard let place = self.place(ofContent: content),
            let node = self.nodes.first(where: { $0.name == session.node })
        else { return }
        let record = self.mail[place]
        let recipient = record.recipients[self.indexes(of: session.recipients, at: place)[0]]
        let id = DeliveryID(message: record.queueID, index: recipient.delivery)
        let name = "\(id.message.text).\(id.index)"
        self.world.note("\(node.name) writes the dot of \(name)")
        self.dotCounts[node.name, default: 0] += 1
        self.checkTime(ofDot: id)
        self.check(6, isGuarded || self.nodes.count == 1, "the dot of \(name) has no guard")
        guard !node.hasStaleClock else { return }
        // Stricter than the invariant: nobody else may even have the permission.
        if let holder = self.queue.holder(of: id) {
            let isOwn = holder == node.running?.look { $0.session }
            self.check(6, isOwn, "\(node.name) sends \(name), leased to \(holder.raw)")
        }
        if let other = self.dots.first(where: { $0.delivery == id && $0.session.node != node.name })
        {
            self.fail(6, "\(node.name) and \(other.session.node) send \(name) at once")
        }
        self.dots.append((id, session))
    }

    /// The connection's final dot is no longer on its way.
    func dotArrived(in session: HostSession) { self.dots.removeAll { $0.session === session } }

    // MARK: Arrivals.

    /// A server has stored the content, which ends with the final dot.
    func arrived(_ content: ByteBuffer, for recipients: [String]) {
        self.count(.arrivals)
        guard let place = self.place(ofContent: content) else { return }
        let record = self.mail[place]
        let headLines = record.isReport ? 4 : 1
        self.check(
            1, MailLedger.key(ofDelivered: content, headLines: headLines) == record.content,
            "\(record.queueID.text) arrives with other content")
        for index in self.indexes(of: recipients, at: place) {
            self.mail[place].recipients[index].arrivals += 1
        }
    }

    /// A client that was told no sends its message again: what comes twice by that was counted.
    func checkContents() {
        var byContent: [UInt64: [Int]] = [:]
        for (place, record) in self.mail.enumerated() where !record.isReport {
            byContent[record.content, default: []].append(place)
        }
        for (place, record) in self.mail.enumerated() {
            guard let all = byContent[record.content], all.count > 1, all[0] == place
            else { continue }
            self.checkRetry(self.mail[all[1]], of: record)
            guard !self.excused.contains(record.content),
                !all.contains(where: { self.hidesDuplicates(self.mail[$0]) })
            else { continue }
            let meant =
                record.recipients.count * (1 + self.repeats.deliberate[record.content, default: 0])
            var (arrivals, counted) = (0, 0)
            for other in all {
                counted += self.mail[other].late
                for recipient in self.mail[other].recipients {
                    arrivals += recipient.arrivals
                    counted += recipient.repeats
                }
            }
            self.check(
                6, arrivals <= meant + counted,
                "a message, first \(record.queueID.text), came \(arrivals) times to "
                    + "\(meant), \(counted) counted")
        }
    }

    // MARK: Connections.

    /// The connections to one destination stay within its limit. Those of a node that stands still
    /// for longer than clocks may differ do not count, nor those whose final dot is so old that
    /// their node may have lost its share since.
    func connectionBegan(_ session: HostSession) {
        self.connections.append(session)
        let now = self.world.timeline.now
        let counted = self.connections.filter {
            $0.domain == session.domain
                && now - ($0.dotWrittenAt ?? now) <= self.scenario.holdDown
        }
        let open = self.nodes.map { node in
            node.isExcusedForShares ? 0 : counted.count { $0.node == node.name }
        }
        self.check(
            11,
            open.reduce(0, +) <= self.scenario.connectionsPerDestination
                * self.scenario.limitsPerDestination,
            "\(open) connections to \(session.domain)")
    }

    func connectionEnded(_ session: HostSession) {
        self.connections.removeAll { $0 === session }
        self.dotArrived(in: session)
    }
}
