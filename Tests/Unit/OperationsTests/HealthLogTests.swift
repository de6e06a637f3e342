import NodeAPI
import Primitives
import Testing

@testable import Cluster
@testable import Operations

@Suite("What the log says of the cluster's health")
struct HealthLogTests {
    private func lost(_ node: String, _ sentence: String = "is not reached") -> StatusReason {
        StatusReason(.voterUnreachable, on: node, "\(node) \(sentence)", remedy: "start it")
    }

    @Test func `what lasts is told once, and once that it is over`() {
        var log = HealthLog()
        let (a, b) = (self.lost("a"), self.lost("b"))
        #expect(log.look([a]).begun.isEmpty)
        let second = log.look([a, b])
        #expect(second.begun == [a] && second.over.isEmpty)
        // Its cause may be another by now.
        let third = log.look([self.lost("a", "is not reached: timed out"), b])
        #expect(third.begun == [b] && third.over.isEmpty)
        #expect(log.look([b]).over.isEmpty)
        #expect(log.look([b]).over == [a])
        #expect(log.look([a]).begun.isEmpty)
    }

    @Test func `the same of others now is no end`() {
        var log = HealthLog()
        let one = StatusReason(.copiesUnreachable, on: "a", "copies on a", remedy: "start it")
        let two = StatusReason(.copiesUnreachable, "copies on a and b", remedy: "start them")
        for reasons in [[one], [one], [two]] { #expect(log.look(reasons).over.isEmpty) }
        let (begun, over) = log.look([two])
        #expect(begun == [two] && over.isEmpty)
        #expect(log.look([]).over.isEmpty)
        #expect(log.look([]).over == [two])
    }

    @Test func `what is there at one look only is not told, nor are alarms`() {
        var log = HealthLog()
        let disk = StatusReason(.disk, on: "a", "low", remedy: "free some")
        for reasons in [[self.lost("a"), disk], [disk], [self.lost("a"), disk], [disk]] {
            let (begun, over) = log.look(reasons)
            #expect(begun.isEmpty && over.isEmpty)
        }
    }

    @Test func `it looks every few seconds`() {
        var watch = StatusWatch { _, _, _ in }
        let start = Instant.zero + .seconds(100)
        let due = [0, 4, 5, 9, 11].map { watch.isDue(start + .seconds($0)) }
        #expect(due == [true, false, true, false, true])
    }
}
