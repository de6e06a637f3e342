// LedgerClients.swift - clients that note every promise, and what became of it at the sink.
//
// Method    roaming clients try one node after the other until one takes their message, as a good
//           client does; a resident stays with one node, and measures how long that one gives no
//           `250`. Both kinds send the same bytes again after a 4xx or without a reply. The queue
//           ids of two arrivals tell whether the message was queued twice or repeated.
// Rate      a fault repeats the deliveries that are under way, and a faster program has more of
//           those. To compare two programs, give both the same load with POSTHOUSE_CLUSTER_RATE.
// Limits    a roaming client waits longer than a node holds a reply back (`commit_timeout`).

import Foundation

/// Where a node takes mail.
struct ServerAddress: Sendable {
    let address: String
    let port: Int
    let space: NetworkSpace?
}

/// What one node did since the last `begin`.
struct NodeWatch: Sendable {
    /// When its resident read the last `250`.
    var lastAt = now()
    /// Seconds between two of them, at most.
    var longest = 0.0
    /// Replies that were no `250`, and connections that ended, as residents and others saw them.
    var refusals: [String] = []
}

/// What the clients were promised.
struct ClusterPromises: Sendable {
    /// Markers, with the part of the story in which they were first sent.
    var accepted: [String: Int] = [:]
    /// Sent up to the dot, without an answer or with a 4xx: these may arrive or not.
    var unpromised: [String: Int] = [:]
    /// How often each marker was sent again.
    var resends: [String: Int] = [:]
    /// What is noted now belongs to this part.
    var part = 0
    /// When each part began.
    var begins: [Double] = [now()]
    /// Of the recipients of new messages.
    var domain = "dest.example"
    /// No message is begun.
    var isHeld = false
    /// Clients between the begin of a message and its end.
    var busy = 0
    var watches = [NodeWatch](repeating: NodeWatch(), count: 3)
    var isOver = false
    /// Where each client is connected, and how.
    var connections: [String: (place: Int, connection: Connection)] = [:]
    /// Clients that have ended.
    var ended = 0
}

final class LedgerClients: Sendable {
    private struct Message {
        let marker: String
        let recipient: String
        let content: String
    }

    /// The pause of a resident between two messages.
    private static let restSeconds = 0.03
    private static let roamingSeconds = 15.0
    /// The messages per second of all clients together; nil if the clients send at full speed.
    private static let rate =
        ProcessInfo.processInfo.environment["POSTHOUSE_CLUSTER_RATE"].flatMap { Double($0) }

    let promises = Shared(ClusterPromises())
    private let count: Int
    private let addresses: [ServerAddress]

    /// - Parameter roaming: how many, beside one resident for each address.
    init(_ roaming: Int, _ addresses: [ServerAddress]) {
        self.count = roaming + addresses.count
        self.addresses = addresses
        for number in 0..<roaming {
            Thread.detachNewThread { [self] in self.run("r\(number)", nil, number) }
        }
        for place in addresses.indices {
            Thread.detachNewThread { [self] in self.run("n\(place)", place, place) }
        }
    }

    private func run(_ name: String, _ home: Int?, _ start: Int) {
        var client: MailClient?
        var turn = start
        var count = 0
        var due = now()
        var unanswered: Message?
        while self.mayBegin() {
            let marker = unanswered?.marker ?? "\(name)-\(count)"
            count += 1
            do {
                if client == nil || (home == nil && count % 20 == 0) {
                    client = nil
                    turn = home ?? (turn + 1) % self.addresses.count
                    let address = self.addresses[turn]
                    client = try MailClient(
                        port: address.port, address: address.address, space: address.space,
                        seconds: 2)
                    client?.connection.seconds = Self.roamingSeconds
                    let connection = client?.connection
                    self.promises.with { promises in
                        promises.connections[name] = connection.map { (turn, $0) }
                    }
                    if let banner = client?.banner, banner.code != 220 {
                        throw Failure("\(banner)")
                    }
                }
                let message: Message
                if let unanswered {
                    message = unanswered
                    self.promises.with { $0.resends[marker, default: 0] += 1 }
                } else {
                    message = self.compose(marker, isLarge: home == nil && count % 50 == 0)
                }
                unanswered = message
                let reply = try client?.send(to: [message.recipient], message.content)
                if let reply, reply.code / 100 != 4 { unanswered = nil }
                self.note(reply, marker, at: turn, isHome: home != nil)
                if reply?.code != 250 { client = nil }
            } catch {
                client = nil
                self.promises.with { promises in
                    promises.connections[name] = nil
                    let wall = String(format: "%.3f", Date().timeIntervalSince1970)
                    promises.watches[turn].refusals.append("\(error) (\(marker), \(wall))")
                }
            }
            self.promises.with { $0.busy -= 1 }
            var rest = client == nil ? 0.1 : home == nil ? 0 : Self.restSeconds
            if let rate = Self.rate, client != nil {
                // A client makes up for one slow reply, but not for an outage.
                let period = Double(self.count) / rate
                due = max(due + period * .random(in: 0.5...1.5), now() - period)
                rest = due - now()
            }
            if rest > 0 { _ = self.promises.wait(seconds: rest) { $0.isOver ? true : nil } }
        }
        self.promises.with { $0.ended += 1 }
    }

    /// Only a message with a current `Date` can be recognized when it is sent again.
    private func compose(_ marker: String, isLarge: Bool) -> Message {
        let domain = self.promises.with { promises in
            promises.unpromised[marker] = promises.part
            return promises.domain
        }
        let content = MailClient.message(
            marker, bytes: isLarge ? 100_000 : 1500, date: MailClient.currentDate)
        return Message(marker: marker, recipient: "rcpt@\(domain)", content: content)
    }

    /// Waits while messages are held back; false: it is over.
    private func mayBegin() -> Bool {
        while true {
            let answer = self.promises.with { promises -> Bool? in
                if promises.isOver { return false }
                if promises.isHeld { return nil }
                promises.busy += 1
                return true
            }
            if let answer { return answer }
            _ = self.promises.wait(seconds: 1) { !$0.isHeld || $0.isOver ? true : nil }
        }
    }

    private func note(_ reply: Reply?, _ marker: String, at place: Int, isHome: Bool) {
        let at = now()
        self.promises.with { promises in
            guard reply?.code == 250 else {
                return promises.watches[place].refusals.append("\(reply?.description ?? "")")
            }
            promises.accepted[marker] = promises.unpromised.removeValue(forKey: marker)
            guard isHome else { return }
            let watch = promises.watches[place]
            promises.watches[place].longest = max(watch.longest, at - watch.lastAt)
            promises.watches[place].lastAt = at
        }
    }

    /// Connections with a node whose machine is gone. Nobody tells the clients: each would find
    /// out when TCP sends again, seconds after the node is back, in the middle of the next fault.
    func hangUp(at place: Int) {
        self.promises.with { promises in
            for (there, connection) in promises.connections.values where there == place {
                connection.endBothWays()
            }
        }
    }

    /// From now on the story is in this part.
    func begin(_ part: Int) {
        self.promises.with { promises in
            promises.part = part
            while promises.begins.count <= part { promises.begins.append(now()) }
            promises.watches = [NodeWatch](repeating: NodeWatch(), count: 3)
        }
    }

    /// What each node did since `begin`, the silence that lasts still included.
    var watches: [NodeWatch] {
        self.promises.with { promises in
            promises.watches.map { watch in
                var watch = watch
                watch.longest = max(watch.longest, now() - watch.lastAt)
                return watch
            }
        }
    }

    /// No message is on its way in when this returns, and none is begun until `goOn`.
    func hold() throws {
        self.promises.with { $0.isHeld = true }
        guard self.promises.wait(seconds: 30, for: { $0.busy == 0 ? true : nil }) == true else {
            throw Failure("a client does not end its message")
        }
    }

    /// What was silence meanwhile was ours.
    func goOn() {
        self.promises.with { promises in
            promises.isHeld = false
            for place in promises.watches.indices { promises.watches[place].lastAt = now() }
        }
    }

    var acceptedCount: Int { self.promises.with { $0.accepted.count } }

    /// Waits until `more` messages have been accepted from now on.
    func waitForMore(_ more: Int, seconds: Double = Fleet.timeout) -> Bool {
        let before = self.acceptedCount
        return self.promises.wait(seconds: seconds) {
            $0.accepted.count >= before + more ? true : nil
        } ?? false
    }

    /// Ends the clients; false: one does not end.
    func stop() -> Bool {
        self.promises.with { $0.isOver = true }
        return self.promises.wait(seconds: 60) { $0.ended == self.count ? true : nil } ?? false
    }

    /// What became of the promises, for the whole and for each part: what was promised in it, and
    /// what arrived again in it, whenever it had been promised.
    ///
    /// - Parameter parts: their number.
    func verdict(_ sink: Sink, possible: Int, parts: Int) -> (whole: LedgerVerdict, [LedgerVerdict])
    {
        let promises = self.promises.current
        let arrivals = Dictionary(grouping: sink.accepted, by: \.marker)
        var all = [LedgerVerdict](repeating: LedgerVerdict(), count: parts)
        var whole = LedgerVerdict()
        whole.possible = possible
        for (marker, part) in promises.accepted.sorted(by: { $0.key < $1.key }) {
            all[part].accepted += 1
            if arrivals[marker] == nil { all[part].lost.append(marker) }
        }
        for (marker, copies) in arrivals.sorted(by: { $0.key < $1.key }) {
            if promises.accepted[marker] == nil, promises.unpromised[marker] == nil {
                whole.strangers.append(marker)
                continue
            }
            guard copies.count > 1 else { continue }
            var ids: Set<Substring?> = []
            for copy in copies.sorted(by: { $0.at < $1.at }) {
                let part = min(promises.begins.lastIndex { $0 <= copy.at } ?? 0, parts - 1)
                if !ids.insert(copy.queueID).inserted {
                    all[part].repeated += 1
                } else if ids.count > 1 {
                    all[part].queuedTwice += 1
                }
            }
            if ids.count > 1 + promises.resends[marker, default: 0] {
                whole.strangers.append(marker)
            }
        }
        whole.resent = promises.resends.count
        whole.queuedTwice = all.reduce(0) { $0 + $1.queuedTwice }
        whole.accepted = promises.accepted.count
        whole.lost = all.flatMap(\.lost)
        whole.repeated = all.reduce(0) { $0 + $1.repeated }
        return (whole, all)
    }
}

struct LedgerVerdict: CustomStringConvertible {
    var accepted = 0
    var lost: [String] = []
    /// Messages that clients have sent again.
    var resent = 0
    /// Further arrivals under a new queue id: a client's retry was not recognized.
    var queuedTwice = 0
    /// Further arrivals under the same queue id.
    var repeated = 0
    /// What the cluster says may have been repeated.
    var possible = 0
    /// Arrived, and sent by no client of ours, or under more queue ids than it was sent.
    var strangers: [String] = []

    var description: String {
        "accepted \(self.accepted), lost \(self.lost.count) \(self.lost.prefix(5)), "
            + "resent \(self.resent), duplicates \(self.queuedTwice + self.repeated): "
            + "queued twice \(self.queuedTwice), repeated \(self.repeated), "
            + "counted \(self.possible)"
    }
}
