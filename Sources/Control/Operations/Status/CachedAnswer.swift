// CachedAnswer.swift - shares one costly answer between all who ask within a short time.
//
// Why       so that its cost depends neither on the number of callers nor on the size of the queue.

import Networking
import Primitives

actor CachedAnswer<Value: Sendable> {
    /// An answer is kept this many times as long as it took, within the two limits.
    private static var costFactor: Int { 100 }
    private static var lifetimeMin: Duration { .seconds(2) }

    private let lifetimeMax: Duration
    private var latest: Task<(value: Value, cost: Duration), Never>?
    /// Nil while `latest` runs.
    private var expiry: Instant?

    init(lifetimeMax: Duration = .seconds(20)) { self.lifetimeMax = lifetimeMax }

    func value(_ make: @escaping @Sendable () async -> (value: Value, cost: Duration)) async
        -> Value
    {
        if let latest, self.expiry.map({ SystemClock.bootTime() < $0 }) ?? true {
            return await latest.value.value
        }
        let task = Task { await make() }
        (self.latest, self.expiry) = (task, nil)
        let (value, cost) = await task.value
        let lifetime = max(Self.lifetimeMin, cost * Self.costFactor)
        if self.latest == task {
            self.expiry = SystemClock.bootTime() + min(lifetime, self.lifetimeMax)
        }
        return value
    }

    /// After a change that its author expects to see.
    func forget() { self.latest = nil }
}
