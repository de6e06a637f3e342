import Primitives
import Testing

@testable import NodeAPI

@Suite("A node's vitals") struct VitalsTests {
    private func client(_ name: String?, at address: UInt32 = 1) -> OfferingClient {
        OfferingClient(.smtp, IPAddress(v4: address), name: name)
    }

    private func counted(_ refused: OfferingClient, at second: Int) -> Int {
        var counts = IntakeCounts()
        counts.accept(self.client("ann"), account: "", at: 0)
        counts.refuse(refused, account: nil, "535", .client, at: second)
        return counts.totals(at: second).refused
    }

    @Test func `only a client that has relayed lately is no stranger`() {
        #expect(counted(client("ann"), at: 86_399) == 1 && counted(client("ann"), at: 86_400) == 0)
        #expect(counted(client(nil), at: 119) == 1 && counted(client(nil), at: 120) == 0)
        for stranger in [client("ann", at: 2), client("root"), client("")] {
            #expect(counted(stranger, at: 1) == 0)
        }
    }

    @Test func `a restart keeps a client for the rest of its day`() throws {
        var (old, new) = (IntakeCounts(), IntakeCounts())
        old.accept(client("ann"), account: "shop", at: 5000)
        let bytes = old.known.bytes(at: 5100, wallSeconds: 70_000)
        new.known.add(older: try KnownClients(bytes: bytes, at: 0, wallSeconds: 70_300))
        for second in [85_999, 86_000] {
            new.refuse(client("ann"), account: nil, "535", .client, at: second)
        }
        let totals = new.totals(at: 86_010)
        #expect(totals.refused == 1 && totals.clients.map(\.account) == ["shop"])
        #expect(throws: CodecError.self) {
            try KnownClients(bytes: Array(bytes.dropLast()), at: 0, wallSeconds: 0)
        }
    }

    @Test func `one sender among others cannot put a node at fault`() {
        /// The lists have the accounts of the clients 0, 1 and so on.
        func isAtFault(refused: [String], acceptedByPeer: [String]) -> Bool {
            var (node, peer) = (IntakeCounts(), IntakeCounts())
            for (number, account) in refused.enumerated() {
                node.refuse(self.client("\(number)"), account: account, "451", .node, at: 0)
            }
            for (number, account) in acceptedByPeer.enumerated() {
                peer.accept(self.client("\(number)"), account: account, at: 5)
            }
            let own = node.totals(at: 10)
            var told = IntakeTotals()
            (told.acceptedClients, told.hasNoOtherSenders) =
                peer.accepted(among: Set(own.shutOut.map(\.client)), at: 10)
            return node.isAtFault(own, peers: [told], at: 10)
        }
        #expect(isAtFault(refused: ["shop"], acceptedByPeer: ["shop"]))
        #expect(isAtFault(refused: ["shop", "club"], acceptedByPeer: ["shop", "club", "bank"]))
        #expect(!isAtFault(refused: ["shop", "shop"], acceptedByPeer: ["shop", "shop", "bank"]))
        #expect(!isAtFault(refused: ["shop", "club"], acceptedByPeer: []))
    }

    @Test func `refusals in a row end with an accepted message`() {
        var counts = IntakeCounts()
        for second in 0...10 {
            let reply = second % 5 == 0 ? "rare" : "usual"
            counts.refuse(client(""), account: "", reply, .node, at: second)
        }
        let before = counts.totals(at: 10)
        #expect(before.replyToAll == "usual" && before.clients.map(\.count) == [11])
        counts.accept(client(""), account: "", at: 11)
        let after = counts.totals(at: 11)
        #expect(!after.refusesAll && after.clients.isEmpty && after.accepted == 1)
    }

    @Test func `the refusals of an outage stop counting at its end, but not those of one client`() {
        for (end, expected) in [(9, 5), (10, 0)] {
            var counts = IntakeCounts()
            counts.accept(client("ann"), account: "", at: 0)
            for second in 1...5 { counts.refuse(client(""), account: "", "451", .node, at: second) }
            counts.accept(client("ann"), account: "", at: end)
            let totals = counts.totals(at: end)
            #expect(totals.refused == expected)
        }
    }

    @Test func `what a client can provoke on any node is no fault of this one`() {
        let provoked = [
            "421 4.7.0 Too many errors, closing", "452 4.5.3 Too many", "450 4.1.1 Cannot verify",
            "421 4.7.0 Too many failed authentications, closing", "450 4.2.0 Greylisted",
        ]
        for reply in provoked { #expect(IntakeMeter.cause(of: reply) == .client) }
        for reply in ["451 4.7.1 Service unavailable", "454 4.7.0 Not now", "451 4.4.5 Late"] {
            #expect(IntakeMeter.cause(of: reply) == .node)
        }
    }

    @Test func `a node's condition and the conditions that it relays reach its peers`() throws {
        var vitals = NodeVitals()
        vitals.phase = .stopping
        vitals.isStalled = true
        vitals.leader = "a"
        vitals.unreached = ["c", "d"]
        vitals.setOwnProblems([StatusReason(.disk, on: "b", "the disk of b is full")])
        vitals.relayed["e"] = NodeVitals()
        #expect(try NodeVitals(bytes: vitals.bytes) == vitals)
        var relay = NodeVitals()
        relay.relayed["b"] = vitals.condition
        let relayed = try #require(try NodeVitals(bytes: relay.bytes).relayed["b"])
        #expect(
            relayed.has(.disk) && relayed.phase == .stopping && relayed.unreached == ["c", "d"])
    }

    @Test func `a rolled-back disk is told as release 0.6 tells and reads it`() throws {
        let name = Array("session_refused".utf8)
        let record: [UInt8] = [227, 21, 0, 0, 0, 1, 15] + name + [0]
        #expect(try NodeVitals(bytes: record).has(.sessionRefused))
        var vitals = NodeVitals()
        vitals.setOwnProblems([StatusReason(.sessionRefused, "it was rolled back")])
        #expect(vitals.bytes.starts(with: record))
    }

    @Test func `neither another node's alarm nor an unconfirmed one makes a node sick`() throws {
        var vitals = NodeVitals()
        vitals.setOwnProblems([StatusReason(.quota, on: "b", "some mail is refused").unconfirmed])
        vitals.symptoms.append(StatusReason(.sessionRefused, on: "c", "c was rolled back"))
        let heard = try NodeVitals(bytes: vitals.bytes)
        #expect(heard.alarms.isEmpty && !heard.has(.sessionRefused) && heard.symptoms.count == 2)
    }

    @Test func `a report skips unknown records, and keeps faults within its limit`() throws {
        var (vitals, counts) = (NodeVitals(), IntakeCounts())
        counts.refuse(client("ann"), account: "shop", "450", .limit, at: 0)
        (vitals.intake, vitals.figures) = (counts.totals(at: 20), ["sync_ms": 1 << 40])
        let fault = StatusReason(named: "slow", on: "b", "b is slow", remedy: "wait").weighing(
            .reason)
        (vitals.symptoms, vitals.intake.acceptedClients) = ([fault], ["app"])
        vitals.intake.hasNoOtherSenders = true
        #expect(try NodeVitals(bytes: [200, 2, 7, 7] + vitals.bytes) == vitals)
        let note = StatusReason(.behind, String(repeating: "€", count: 999), remedy: "")
        vitals.symptoms = Array(repeating: note, count: 99) + [fault]
        #expect(vitals.bytes.count <= NodeVitals.bytesMax)
        #expect(try NodeVitals(bytes: vitals.bytes).symptoms.first == fault)
    }
}
