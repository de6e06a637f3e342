// StallDetectorTests.swift - which node steps aside, and when.

import Primitives
import Replication
import Testing

@Suite("Stalled nodes")
struct StallDetectorTests {
    private static let quick = StallDetector.Peer(sync: .milliseconds(5))
    private var detector = StallDetector()

    private mutating func run(
        _ seconds: Int, sync: Int, peers: [StallDetector.Peer] = [Self.quick, Self.quick],
        _ change: (inout StallDetector.Sample) -> Void = { _ in }
    ) {
        var sample = StallDetector.Sample()
        sample.sync = .milliseconds(sync)
        change(&sample)
        for _ in 0..<seconds { self.detector.record(sample, peers: peers) }
    }

    @Test mutating func `a hung disk is out after eight samples, and back after eight`() {
        self.run(7, sync: 5000)
        #expect(self.detector.stall == nil && !self.detector.stepsAside)
        self.run(1, sync: 5000)
        #expect(self.detector.stall == .disk && self.detector.stopsRenewing)
        self.run(7, sync: 5)
        #expect(self.detector.stepsAside && !self.detector.stopsRenewing)
        self.run(1, sync: 5)
        #expect(self.detector.stall == nil && !self.detector.stepsAside)
    }

    @Test mutating func `a slow disk steps aside, but keeps its session`() {
        self.run(60, sync: 399)
        #expect(self.detector.stall == nil)
        self.run(8, sync: 400)
        #expect(self.detector.stall == .slowDisk)
        #expect(self.detector.stepsAside && !self.detector.stopsRenewing)
    }

    @Test mutating func `a read that hangs ends the session, though syncs work`() {
        self.run(60, sync: 5) { $0.read = .milliseconds(4999) }
        #expect(self.detector.stall == nil)
        self.run(8, sync: 5) { $0.read = .seconds(5) }
        #expect(self.detector.stall == .reads && self.detector.stopsRenewing)
    }

    @Test mutating func `a slow network belongs to the node whose paths are mostly slow`() {
        for times in [[900], [1, 900], [499, 900], [1, 1, 900, 900], [500, 500]] {
            #expect(self.detector.stall == nil)
            self.run(8, sync: 5) { $0.roundTrips = times.map { .milliseconds($0) } }
        }
        #expect(self.detector.stall == .slowNetwork)
        #expect(self.detector.stepsAside && !self.detector.stopsRenewing)
        self.run(67, sync: 5)
        #expect(self.detector.stall == .slowNetwork && self.detector.stepsAside)
        self.run(1, sync: 5)
        #expect(self.detector.stall == nil && !self.detector.stepsAside)
    }

    /// - Parameter gaps: the milliseconds between the runs of a timer of one second.
    private mutating func isEverFrozen(gaps: [Int]) -> Bool {
        var (meter, now) = (PauseMeter(), Instant.zero)
        for step in 0..<60 {
            now = now + .milliseconds(gaps[step % gaps.count])
            let wasPaused = meter.wasPaused(at: now)
            meter.tick(at: now, nextIn: .seconds(1))
            self.run(1, sync: 5) { $0.wasPaused = wasPaused }
            if self.detector.stall == .frozen { return true }
        }
        return false
    }

    @Test mutating func `only pauses in close succession are a stall`() {
        let found = [[1499], [600_000, 1000, 1000, 1000], [1500]].map {
            self.isEverFrozen(gaps: $0)
        }
        #expect(found == [false, false, true])
        #expect(self.detector.stepsAside && !self.detector.stopsRenewing)
    }

    @Test mutating func `only peers that prove to do better count`() {
        let slow = StallDetector.Peer(sync: .milliseconds(501))
        let groups: [[StallDetector.Peer]] = [
            [], [slow, slow], [Self.quick, slow, slow, slow], [.init(sync: nil)],
            [.init(sync: .zero, takesMail: false)], [.init(sync: .zero, standsStill: true)],
        ]
        for peers in groups {
            self.run(60, sync: 2000, peers: peers)
            #expect(self.detector.stall == nil && !self.detector.stepsAside)
        }
    }

    @Test mutating func `idle disks are compared only while they differ or hang`() {
        let alike = [StallDetector.Peer(sync: .milliseconds(350)), .init(sync: nil)]
        self.run(1, sync: 450, peers: alike)
        #expect(!self.detector.needsSyncs(peers: alike) && !self.detector.needsSyncs(peers: []))
        #expect(self.detector.needsSyncs(peers: [Self.quick]))
        #expect(self.detector.needsSyncs(peers: [.init(sync: .seconds(2))]))
        self.run(1, sync: 6000, peers: [])
        #expect(self.detector.needsSyncs(peers: []))
    }

    @Test mutating func `a node steps in again when the others get its fault`() {
        self.run(8, sync: 5) { $0.lacksEntries = true }
        #expect(self.detector.stopsRenewing)
        self.run(8, sync: 5, peers: [.init(sync: nil, standsStill: true)]) {
            $0.lacksEntries = true
        }
        #expect(self.detector.stall == .applying && !self.detector.stepsAside)
    }
}
