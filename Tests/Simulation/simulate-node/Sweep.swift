// Sweep.swift - many seeds, in several processes at a time.
//
// Gives     a line for each seed with a violation, then the sums of what was counted.
// Fails     a process that traps or hangs is a violation of the seed that it was running. A new
//           process takes the rest of its batch.

import Foundation
import Synchronization

final class Sweep: Sendable {
    private struct State {
        var waiting: Range<UInt64>
        var seeds = 0
        var broken = 0
        var sums: [String: Int] = [:]
    }
    /// Seeds of one process. Killed nodes leave memory behind, which only its end gives back.
    private static let batchSeeds = 20
    private let state: Mutex<State>
    private let words: [String]
    private let stopsAtFirst: Bool

    init(_ arguments: Arguments) {
        self.state = Mutex(State(waiting: Range(arguments.seeds)))
        self.words = arguments.passedOn
        self.stopsAtFirst = arguments.stopsAtFirst
    }

    /// - Returns: exit code.
    func run(jobs: Int) -> Int32 {
        DispatchQueue.concurrentPerform(iterations: jobs) { _ in
            var batch = self.nextBatch()
            while !batch.isEmpty, !self.isStopped {
                batch = batch.dropFirst(self.run(batch))
                if batch.isEmpty { batch = self.nextBatch() }
            }
        }
        return self.state.withLock { state in
            let sums = state.sums.sorted { $0.key < $1.key }.map { "\($0.key) \($0.value)" }
            print("seeds \(state.seeds), broken \(state.broken):", sums.joined(separator: ", "))
            return state.broken == 0 ? 0 : 1
        }
    }

    private var isStopped: Bool { self.stopsAtFirst && self.state.withLock { $0.broken > 0 } }

    private func nextBatch() -> Range<UInt64> {
        self.state.withLock { state in
            defer { state.waiting = state.waiting.dropFirst(Self.batchSeeds) }
            return state.waiting.prefix(Self.batchSeeds)
        }
    }

    /// - Returns: how many seeds have a result; at least one.
    private func run(_ batch: Range<UInt64>) -> Int {
        let (lines, failure) = self.output(of: batch)
        var results = lines.filter { $0.hasPrefix("seed ") }
        if failure != nil || results.isEmpty {
            let seed = batch.lowerBound + UInt64(results.count)
            let words = [failure ?? "no result"] + lines.filter { !$0.hasPrefix("seed ") }
            results.append("seed \(seed): VIOLATION: \(words.joined(separator: " "))")
        }
        self.state.withLock { for line in results { Self.count(line, &$0) } }
        return results.count
    }

    private func output(of batch: Range<UInt64>) -> (lines: [String], failure: String?) {
        let process = Process()
        let pipe = Pipe()
        process.executableURL = URL(fileURLWithPath: "/proc/self/exe").resolvingSymlinksInPath()
        process.arguments =
            self.words + ["--seeds", "\(batch.lowerBound)..\(batch.upperBound - 1)"]
        var environment = ProcessInfo.processInfo.environment
        environment["SWIFT_BACKTRACE"] = "enable=no"
        process.environment = environment
        process.standardOutput = pipe
        process.standardError = pipe
        do {
            try process.run()
        } catch {
            return ([], "\(error)")
        }
        let text = String(decoding: pipe.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
        process.waitUntilExit()
        let lines = text.split(separator: "\n").map(String.init)
        guard process.terminationReason == .uncaughtSignal else { return (lines, nil) }
        return (lines, process.terminationStatus == SIGALRM ? "it hangs" : "it traps")
    }

    private static func count(_ line: String, _ state: inout State) {
        state.seeds += 1
        if !line.contains(": sound, hash ") {
            state.broken += 1
            print(line)
            fflush(nil)
        }
        let numbers = line.components(separatedBy: "; ").last ?? ""
        for pair in numbers.components(separatedBy: ", ") {
            let words = pair.split(separator: " ")
            guard words.count == 2, let number = Int(words[1]) else { continue }
            state.sums[String(words[0]), default: 0] += number
        }
    }
}
