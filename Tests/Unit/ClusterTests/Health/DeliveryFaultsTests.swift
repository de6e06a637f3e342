import API
import Primitives
import Testing

@testable import Cluster
@testable import NodeAPI
@testable import Operations

@Suite("What keeps mail here and can be mended")
struct DeliveryFaultsTests {
    private let start = Instant.zero + .seconds(1)

    @Test func `a fault is told once, until its host is found or nothing is heard of it`() {
        var faults = DeliveryFaults()
        let fault = DeliveryFault.hostNotFound(host: "hub")
        faults.note(fault, of: "smtp:hub:25", at: self.start)
        faults.note(fault, of: "smtp:hub:25;tls=none", at: self.start + .seconds(1))
        #expect(faults.current(at: self.start) == [fault])
        faults.note(nil, of: "smtp:hub:25", at: self.start)
        let end = self.start + .seconds(1) + DeliveryFaults.Limit.lifetime
        #expect(faults.current(at: end - .nanoseconds(1)) == [fault])
        #expect(faults.current(at: end) == [])
    }

    @Test func `a full list takes a new one in place of what has lapsed`() {
        var faults = DeliveryFaults()
        for i in 0...DeliveryFaults.Limit.remembered {
            faults.note(.hostNotFound(host: "\(i)"), of: "\(i)", at: self.start)
        }
        #expect(faults.current(at: self.start).count == DeliveryFaults.Limit.remembered)
        let later = self.start + DeliveryFaults.Limit.lifetime
        faults.note(.hostNotFound(host: "x"), of: "x", at: later)
        #expect(faults.current(at: later) == [.hostNotFound(host: "x")])
    }

    @Test func `an operator reads what waits and what to do, on a node alone too`() throws {
        var facts = HealthInputs(node: "a")
        facts.isAlone = true
        facts.deliveryFaults = [
            .hostNotFound(host: "hub"), .comesBack(host: "hub", isRoute: true),
            .comesBack(host: "d.example", isRoute: false), .dnsSilent(server: "192.0.2.53"),
        ]
        #expect(facts.health == .healthy)
        #expect(facts.notes.map(\.label) == [.hostNotFound, .comesBack, .comesBack, .dnsSilent])
        #expect(facts.notes.allSatisfy { $0.node == "a" && !$0.remedy.isEmpty })
        #expect(facts.notes[0].sentence.contains("hub"))
    }
}
