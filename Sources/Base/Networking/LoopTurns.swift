// LoopTurns.swift - counts the turns of event loops.
//
// A loop polls its sockets, and then runs tasks until none is ready. That is one turn. A timer that
// has become due is ready too, so a pause does not prove that the sockets have been served.

package import NIOPosix

/// The delegate of a group of loops. Each loop has a count of its own.
package final class LoopTurns: NIOEventLoopMetricsDelegate {
    /// `@unchecked`: only the loop's own thread has a reference.
    private final class Count: @unchecked Sendable {
        var ended: UInt64 = 0
    }

    private static let count = ThreadSpecificVariable<Count>()

    /// The number of the turn that runs on this thread. It is nil in a loop's first turn, and on a
    /// loop without this delegate, such as a simulated one.
    package static var current: UInt64? { Self.count.currentValue?.ended }

    package init() {}

    package func processedTick(info: NIOEventLoopTickInfo) {
        if let count = Self.count.currentValue {
            count.ended += 1
        } else {
            Self.count.currentValue = Count()
        }
    }
}
