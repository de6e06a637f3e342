// NodeLoad.swift - measures how much of its CPU and disk this node uses.
//
// Gives     figures of the node's vitals, for the last five seconds.
// See       Operations' Bottleneck, which judges those of all nodes.

import Networking
import Primitives
import Synchronization

/// Each in percent.
package struct NodeLoad: Equatable, Sendable {
    /// Of the CPU time that the process can get.
    package var cpu = 0
    /// Of the time of the node's loop, through which all mail passes.
    package var loop = 0
    /// Of the time, spent in slow syncs.
    package var disk = 0
    /// The busiest thread besides the node's loop.
    package var thread = ThreadLoad(.other, percent: 0)

    package init() {}

    /// Nil if the node has told none.
    package init?(figures: [String: UInt64]) {
        guard let cpu = figures["cpu_percent"], let loop = figures["loop_percent"],
            let disk = figures["slow_sync_percent"]
        else { return nil }
        self.cpu = Int(min(100, cpu))
        self.loop = Int(min(100, loop))
        self.disk = Int(min(100, disk))
        for job in ThreadLoad.Job.allCases {
            guard let percent = figures[job.figure] else { continue }
            self.thread = ThreadLoad(job, percent: Int(min(100, percent)))
        }
    }

    fileprivate func write(to figures: inout [String: UInt64]) {
        figures["cpu_percent"] = UInt64(self.cpu)
        figures["loop_percent"] = UInt64(self.loop)
        figures["slow_sync_percent"] = UInt64(self.disk)
        for job in ThreadLoad.Job.allCases {
            figures[job.figure] = job == self.thread.job ? UInt64(self.thread.percent) : nil
        }
    }
}

/// Confined to the node's loop, but for `synced`.
final class LoadMeter {
    private static let interval = Duration.seconds(5)
    /// A fast disk may sync all the time too. Its batches just grow with the load.
    private static let slowSync = Duration.milliseconds(10)

    private let cores = UsableCores.count
    private let slowSyncNanoseconds = Atomic<Int64>(0)
    private var last: (times: CPUTimes, threads: [ThreadTime], reading: Duration, at: Instant)?

    func synced(in time: Duration) {
        guard time >= Self.slowSync else { return }
        self.slowSyncNanoseconds.add(time.inNanoseconds, ordering: .relaxed)
    }

    /// - Parameter reading: see `Storage.readingTime`.
    func sampleIfDue(_ now: Instant, reading: Duration, into figures: inout [String: UInt64]) {
        if let last, now - last.at < Self.interval { return }
        let times = CPUTimes.read()
        let threads = ThreadTime.ofOtherThreads()
        let syncing = self.slowSyncNanoseconds.exchange(0, ordering: .relaxed)
        defer { self.last = (times, threads, reading, now) }
        guard let last else { return }
        func percent(_ time: Duration) -> Int {
            min(100, max(0, Int(100 * (time / (now - last.at)))))
        }
        let running = times.thread - last.times.thread
        let waiting = times.threadWaiting - last.times.threadWaiting
        var load = NodeLoad()
        // An idle loop also waits for a core at each wake-up, which limits nothing.
        load.loop = percent(running + min(waiting, running * 9))
        load.cpu = percent((times.process - last.times.process) / self.cores)
        // Other processes, or a quota of a part of a core, leave less than `cores`.
        if waiting > running / 2 { load.cpu = max(load.cpu, load.loop) }
        load.disk = percent(.nanoseconds(syncing))
        load.thread = ThreadLoad.busiest(
            from: last.threads, to: threads, reading: reading - last.reading, within: now - last.at)
        load.write(to: &figures)
    }
}
