// IntakeBreakerTests.swift - when a node that refuses all mail fails /readyz.

import Replication
import Testing

@Suite("A node that refuses all mail")
struct IntakeBreakerTests {
    private var breaker = IntakeBreaker()
    private var age = 0
    private var probes = 0
    private var isAtFault = true
    private var checks = 0

    private mutating func run(
        _ seconds: Int, refuses: Bool, peerAge: Int = 0, peerRefuses: Bool = false
    ) {
        for _ in 0..<seconds {
            self.age += 1
            if self.isAtFault { self.breaker.confirmFault() }
            let action = self.breaker.record(
                .init(refusesAll: refuses, secondsSinceAccepted: self.age),
                peers: [.init(refusesAll: peerRefuses, secondsSinceAccepted: peerAge)])
            if action == .probe { self.probes += 1 }
            if action == .check { self.checks += 1 }
        }
    }

    @Test mutating func `it is out only while a peer does better`() {
        self.run(5, refuses: true, peerAge: 5)
        #expect(!self.breaker.isOpen)
        self.run(1, refuses: true)
        #expect(self.breaker.isOpen)
        self.run(1, refuses: true, peerRefuses: true)
        #expect(!self.breaker.isOpen)
    }

    @Test mutating func `it stays in until these very refusals prove to be its fault`() {
        self.run(1, refuses: false)
        self.isAtFault = false
        self.run(10, refuses: true)
        #expect(!self.breaker.isOpen && self.checks == 2)
        self.breaker.confirmFault()
        self.run(1, refuses: true)
        #expect(self.breaker.isOpen)
    }

    @Test mutating func `one accepted message brings it back`() {
        self.run(9, refuses: true)
        self.age = 0
        self.run(1, refuses: false)
        #expect(!self.breaker.isOpen)
    }

    @Test mutating func `a trial waits for a probe, and longer after one that failed`() {
        self.run(1, refuses: true)
        self.run(10, refuses: false)
        #expect(self.breaker.isOpen && self.probes == 2)
        self.breaker.beginTrial()
        #expect(!self.breaker.isOpen)
        self.run(1, refuses: true)
        self.run(89, refuses: false)
        #expect(self.probes == 2)
        self.run(1, refuses: false)
        #expect(self.probes == 3)
        self.run(509, refuses: false)
        #expect(self.breaker.isOpen)
        self.run(1, refuses: false)
        #expect(!self.breaker.isOpen)
    }
}
