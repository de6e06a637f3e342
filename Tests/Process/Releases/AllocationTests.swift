// AllocationTests.swift - allocations per message stay within what a file says.
//
// Takes     Thresholds/VERSION.json, by the compiler that built these tests; debug or release, by
//           the program's version; Tests/Process/Preloads/count.c, compiled here.
// Method    One kept connection sends one message at a time, so that every message is a batch of
//           its own, which is the most expensive case. The counter is read after each message.
//           Timers allocate too, up to thousands of times for one status, but many messages meet
//           no timer. The lower quartile is therefore the cost of a message, however busy the
//           machine is. An average would grow with the duration of the run.
//           The quartile cannot see work that is done for many messages at once, such as writing
//           the history. A second, coarser limit bounds all such allocations for each second.
// Log       "warning": lines per message are a matter of the log, and measured with it.

import Foundation
import TestSupport
import Testing

extension ProcessTests {
    @Suite("Allocations", .timeLimit(.minutes(5))) struct AllocationTests {
        enum Path: String, CaseIterable {
            /// Received and kept; delivery is off.
            case reception
            /// Received and delivered.
            case relay
        }

        @Test(
            .enabled(if: Thresholds.areExpected, "there are no thresholds for this Swift"),
            arguments: Path.allCases)
        func `allocations per message are within the thresholds`(_ path: Path) throws {
            let folder = try Folder()
            let thresholds = try Thresholds.read()
            let version = try run(Relay.binary(), ["version"]).outputText
            let configuration = version.contains("unoptimized") ? "debug" : "release"
            let cost = try Self.measure(path, folder)
            print("\(path.rawValue), \(configuration): \(cost)")
            let limits = thresholds.limits[configuration]
            guard let limit = limits?[path.rawValue], let periodic = limits?["periodic"] else {
                throw Failure("\(Thresholds.path) lacks limits for \(configuration): \(cost)")
            }
            #expect(
                cost.perMessage <= limit * (1 + thresholds.slack),
                """
                \(path.rawValue), \(configuration): \(cost.perMessage) allocations per message, \
                the threshold is \(limit) (+ \(Int(thresholds.slack * 100)) %). Find what \
                allocates and remove it; if it is worth it, say why in the commit and write \
                \(cost.perMessage) as "\(configuration)"."\(path.rawValue)" in \(Thresholds.path)
                """)
            #expect(cost.othersPerSecond <= periodic)
            // This proves that something was counted.
            #expect(cost.perMessage > 1)
        }

        // MARK: - Measuring

        private struct Cost {
            var perMessage: Double
            /// All further allocations, in the round that had the fewest.
            var othersPerSecond: Double
        }

        /// During these messages, pools fill, tables grow, and connections to the sink open.
        private static let firstMessages = 100
        private static let roundMessages = 150
        /// A checkpoint, once a minute, cannot fall into all rounds.
        private static let rounds = 4
        /// The relay is done with a message when it has not allocated for so many milliseconds.
        private static let restMilliseconds: Int32 = 10

        private static func measure(_ path: Path, _ folder: Folder) throws -> Cost {
            let counter = try Counter(folder)
            var settings = RelaySettings()
            settings.delivers = path == .relay
            settings.log = "warning"
            // One connection carries all mail, as to a next host of one's own.
            settings.delivery = "messages_per_connection = 100000"
            settings.environment = counter.environment
            let sink = path == .relay ? try ToolSink() : nil
            settings.sinkPort = sink?.port
            let relay = try Relay(settings)
            let client = try MailClient(port: relay.port)
            _ = try Self.send(Self.firstMessages, by: client, counter)
            var measured: [(calls: [Int], seconds: Double)] = []
            for _ in 0..<Self.rounds {
                let began = now()
                let calls = try Self.send(Self.roundMessages, by: client, counter)
                measured.append((calls, now() - began))
            }
            let sent = Self.firstMessages + Self.rounds * Self.roundMessages
            let expected = path == .relay ? 0 : sent
            guard try eventually(within: 60, { try relay.queued() == expected }) else {
                throw Failure("\(try relay.queued()) messages are queued, \(sent) were sent")
            }
            client.connection.close()
            try relay.stop()
            sink?.stop()
            let all = measured.flatMap(\.calls).sorted()
            let quartile = all[all.count / 4]
            let others = measured.map {
                Double($0.calls.reduce(0, +) - quartile * $0.calls.count) / $0.seconds
            }
            return Cost(
                perMessage: Double(quartile), othersPerSecond: (others.min() ?? 0).rounded())
        }

        /// - Returns: the allocations during each message. Asking the relay whether it is done
        ///   would allocate, so the counter itself must show that.
        private static func send(_ messages: Int, by client: MailClient, _ counter: Counter) throws
            -> [Int]
        {
            let message = MailClient.message("counted", bytes: 4096)
            var calls: [Int] = []
            for _ in 0..<messages {
                let before = counter.calls
                let reply = try client.send(message)
                guard reply.code == 250 else { throw Failure("the relay answered \(reply)") }
                var last = counter.calls
                for _ in 0..<100 {
                    poll(nil, 0, Self.restMilliseconds)
                    if counter.calls == last { break }
                    last = counter.calls
                }
                calls.append(last - before)
            }
            return calls
        }
    }
}

/// What a message may cost.
struct Thresholds: Decodable {
    /// What is measured may be above by this part of the threshold.
    var slack: Double
    /// By configuration: allocations per message for each path, and `periodic` for each second.
    var limits: [String: [String: Double]]

    #if compiler(>=6.4)
        static let version = "6.4"
    #elseif compiler(>=6.3)
        static let version = "6.3"
    #else
        static let version = "6.2"
    #endif

    static let path = Repository.path("Tests/Process/Thresholds/\(Self.version).json")

    /// Only the Swift of `.swift-version` must have them.
    static var areExpected: Bool {
        let tested = FileManager.default.contents(atPath: Repository.path(".swift-version"))
        return tested?.starts(with: Self.version.utf8) ?? true
            || FileManager.default.fileExists(atPath: Self.path)
    }

    static func read() throws -> Thresholds {
        guard let data = FileManager.default.contents(atPath: Self.path) else {
            throw Failure(
                "there are no thresholds for Swift \(Self.version): copy those of another version "
                    + "to \(Self.path) and write there what this test measures")
        }
        return try JSONDecoder().decode(Thresholds.self, from: data)
    }
}

/// The library that counts, compiled, and its counter.
private final class Counter {
    let environment: [String: String]
    private let page: UnsafeMutableRawPointer

    init(_ folder: Folder) throws {
        let library = try compiledLibrary("count.c", in: folder)
        let path = try folder.write("calls", String(repeating: "\0", count: 16))
        let file = open(path, O_RDONLY | O_CLOEXEC)
        defer { close(file) }
        guard file >= 0, let page = mmap(nil, 8, PROT_READ, MAP_SHARED, file, 0),
            page != MAP_FAILED
        else { throw Failure("cannot map \(path): errno \(errno)") }
        self.page = page
        self.environment = ["LD_PRELOAD": library, "POSTHOUSE_ALLOCATIONS": path]
    }

    deinit { munmap(self.page, 8) }

    /// Calls so far.
    var calls: Int { Int(self.page.load(as: UInt64.self)) }
}

/// Postfix's smtp-sink: it costs little, and takes all.
final class ToolSink {
    let port: Int
    private let process: ChildProcess

    init(_ options: [String] = []) throws {
        guard hasProgram("smtp-sink"), hasProgram("smtp-source") else {
            throw Failure("smtp-source and smtp-sink are missing: install the package postfix")
        }
        // A port that was free just now; smtp-sink cannot choose one.
        let probe = try Listener { $0.close() }
        self.port = probe.port
        probe.stop()
        let user = geteuid() == 0 ? ["-u", "nobody"] : []
        self.process = try ChildProcess(
            "smtp-sink", user + options + ["127.0.0.1:\(self.port)", "1024"])
        let port = self.port
        let isOpen = eventually(within: 10) {
            do {
                try Connection(port: port).close()
                return true
            } catch { return false }
        }
        guard isOpen else { throw Failure("smtp-sink does not listen on port \(port)") }
    }

    func stop() { self.process.signal(SIGKILL) }

    deinit { self.stop() }
}
