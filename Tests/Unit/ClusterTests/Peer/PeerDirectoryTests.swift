// PeerDirectoryTests.swift - what a node keeps of a peer.

import PeerProtocol
import Primitives
import QueueModel
import Testing

@testable import Cluster

@Suite("The directory of peers")
struct PeerDirectoryTests {
    @Test func `what a peer reads is remembered when its link is gone`() throws {
        func hello(_ level: UInt32) -> Hello {
            Hello(
                cluster: ClusterID(raw: 7), node: "b", incarnation: Incarnation(raw: 3), boot: 2,
                durableIndex: 90, durableTerm: 4, featureLevel: level)
        }
        var directory = PeerDirectory()
        let start = Instant.zero + .seconds(10)
        directory.up(hello(6), .control, at: start)
        directory.down("b", Incarnation(raw: 3), .control)
        #expect(directory["b"]?.level == 6)
        directory.up(hello(Hello.featureLevel), .control, at: start + .seconds(1))
        directory.up(hello(Hello.featureLevel + 1), .control, at: start + .seconds(2))
        #expect(directory["b"]?.level == FeatureLevel.newest)
    }
}
