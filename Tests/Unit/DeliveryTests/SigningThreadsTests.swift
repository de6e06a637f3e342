import Dispatch
import Networking
import Synchronization
import Testing

@testable import Delivery

@Suite("Signing on dedicated threads", .timeLimit(.minutes(1)))
struct SigningThreadsTests {
    private final class Log: Sendable {
        let names = Mutex<[String]>([])

        func add(_ name: String, in lane: SigningLane) -> Task<Void, Never> {
            Task(executorPreference: lane) { self.names.withLock { $0.append(name) } }
        }
    }

    /// Occupies the thread, as a signature does.
    private static func block(until gate: DispatchSemaphore) { gate.wait() }

    @Test func `other mail passes a backlog, which is signed completely and in order`() async {
        let thread = DedicatedThreads(count: 1)
        let gate = DispatchSemaphore(value: 0)
        thread.submit { gate.wait() }
        let lanes = SigningThreads(thread)
        let log = Log()
        let news = (0..<5000).map { "news \($0)" }
        var tasks = news.map { log.add($0, in: lanes.bulk) }
        tasks.append(log.add("reset", in: lanes.transactional))
        tasks.append(log.add("receipt", in: lanes.transactional))
        gate.signal()
        for task in tasks { await task.value }
        let start = ["news 0", "reset", "news 1", "receipt"]
        #expect(log.names.withLock { $0 } == start + news[2...])
    }

    @Test func `one lane uses all threads, and other tasks run meanwhile`() async {
        // There are more threads than the global pool has.
        let count = UsableCores.count + 2
        let lane = SigningLane(DedicatedThreads(count: count))
        let gate = DispatchSemaphore(value: 0)
        let (begun, source) = AsyncStream<Void>.makeStream()
        let tasks = (0..<2 * count).map { _ in
            Task(executorPreference: lane) {
                source.yield()
                Self.block(until: gate)
            }
        }
        for await _ in begun.prefix(count) {}
        #expect(await Task { "webhook" }.value == "webhook")
        for _ in tasks { gate.signal() }
        for task in tasks { await task.value }
    }

    @Test func `a task that waits for a key does not hold up its lane`() async {
        let lane = SigningLane(DedicatedThreads(count: 1))
        let log = Log()
        let (key, source) = AsyncStream<Void>.makeStream()
        let waiting = Task(executorPreference: lane) {
            for await _ in key {}
            log.names.withLock { $0.append("first") }
        }
        await log.add("second", in: lane).value
        source.finish()
        await waiting.value
        #expect(log.names.withLock { $0 } == ["second", "first"])
    }
}
