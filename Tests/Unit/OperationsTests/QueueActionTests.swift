import Primitives
import QueueModel
import Testing

@testable import MailQueue
@testable import Operations

@Suite("An operator's action on a large queue")
struct QueueActionTests {
    private func view(_ index: UInt16, _ destination: String, _ state: DeliveryState)
        -> DeliveryView
    {
        DeliveryView(
            id: DeliveryID(message: QueueID(session: SessionID(raw: 1), sequence: 1), index: index),
            destination: destination, recipients: ["x@\(destination)"], indexes: [index],
            isWhole: true, state: state, attempts: 0)
    }

    @Test func `a release ends each suspension once`() {
        let action = QueueAction(verb: .release, deliveries: [], reason: "")
        var resumed: Set<String> = []
        let slices = [
            [self.view(0, "a.test", .held), self.view(1, "b.test", .deferred)],
            [self.view(2, "a.test", .held), self.view(3, "b.test", .held)],
        ]
        let batches = slices.flatMap { action.batches(for: $0, resumed: &resumed) }
        #expect(batches.map { $0.deliveries.map(\.index) } == [[0, 1], [3], [2]])
        #expect(batches.map(\.keepsSuspensions) == [false, false, true])
    }
}
