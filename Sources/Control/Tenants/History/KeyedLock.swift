// KeyedLock.swift - lets one task at a time pass for each name, in the order of arrival.
//
// Limits    a task that waits belongs to a request, and the ports limit those.

package actor KeyedLock {
    /// A name is here while somebody has its turn.
    private var lines: [String: [CheckedContinuation<Void, Never>]] = [:]

    package init() {}

    /// The caller must call `end` afterwards, also if it is cancelled.
    package func begin(_ name: String) async {
        guard self.lines[name] != nil else {
            self.lines[name] = []
            return
        }
        await withCheckedContinuation { (waiter: CheckedContinuation<Void, Never>) in
            self.lines[name, default: []].append(waiter)
        }
    }

    package func end(_ name: String) {
        guard var line = self.lines.removeValue(forKey: name), !line.isEmpty else { return }
        line.removeFirst().resume()
        self.lines[name] = line
    }

    /// Runs `work` while the caller has the turns of all `names`, which it takes in that order.
    nonisolated func holding<Value, Failure>(
        _ names: [String], _ work: () async throws(Failure) -> Value
    ) async throws(Failure) -> Value {
        for name in names { await self.begin(name) }
        let result: Result<Value, Failure>
        do { result = .success(try await work()) } catch { result = .failure(error) }
        for name in names.reversed() { await self.end(name) }
        return try result.get()
    }
}
