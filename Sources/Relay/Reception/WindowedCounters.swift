// WindowedCounters.swift - event counters by name, each with its own fixed time window.
//
// Limits    `rows` names. A full table drops expired counters, at most once per tenth of the
//           window. New names are not counted while it stays full.

import Primitives

struct WindowedCounters<Name: Hashable> {
    private struct Tally {
        var count = 0
        var since: Instant
    }
    private let window: Duration
    private let rows: Int
    private var tallies: [Name: Tally] = [:]
    private var lastSwept: Instant?

    init(window: Duration, rows: Int) {
        self.window = window
        self.rows = rows
    }

    func count(_ name: Name, at now: Instant) -> Int {
        guard let tally = self.tallies[name], now - tally.since < self.window else { return 0 }
        return tally.count
    }

    mutating func add(_ name: Name, at now: Instant) {
        if let tally = self.tallies[name] {
            let isOver = now - tally.since >= self.window
            self.tallies[name] =
                isOver
                ? Tally(count: 1, since: now) : Tally(count: tally.count + 1, since: tally.since)
            return
        }
        if self.tallies.count >= self.rows { self.sweep(now) }
        if self.tallies.count < self.rows { self.tallies[name] = Tally(count: 1, since: now) }
    }

    private mutating func sweep(_ now: Instant) {
        let pause = self.window.scaled(permille: 100)
        if let last = self.lastSwept, now - last < pause { return }
        self.lastSwept = now
        self.tallies = self.tallies.filter { now - $0.value.since < self.window }
    }
}
