// Main.swift - fills a history with realistic events, and measures its size and its readers.
//
// Usage     historybench FOLDER [events] [--replies] [--accounts] [--subjects]; 1,000,000 if left
//           out. Build it for release. FOLDER must not exist, and is left for `du`.
// Mail      one recipient among a million, at 1,000 domains; 20 senders; Message-IDs with 122
//           random bits; 85 messages a second. One in 20 is deferred and delivered a minute later.
//           Without --replies, reply texts are empty. --accounts adds one of 10,000, and a tag.
//           --subjects adds a subject, and a From that is not the sender.

import Glibc
import History
import MailQueue
import Primitives
import QueueModel
import SMTP
import Spool
import Storage

func seconds(_ clock: clockid_t = CLOCK_MONOTONIC) -> Double {
    var time = timespec()
    clock_gettime(clock, &time)
    return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
}

final class Mail {
    static let cluster = ClusterID(raw: 7)
    static let start: Int64 = 1_800_000_000_000
    private static let names = ["anna", "ben", "chen", "dara", "emil", "fatima", "george", "hana"]

    private var queue = MailQueue(level: FeatureLevel.newest)
    private var scheduler = Scheduler()
    private var dice = Generator(seed: 1)
    private var effects: [Effect] = []
    private var entries = ByteWriter()
    private var (index, stored, sequence, milliseconds) = (
        UInt64(0), UInt64(0), UInt64(0), Int64(0)
    )
    /// Deliveries in flight, and the hosts of all that have not ended.
    private var leased: [DeliveryID] = []
    private var hosts: [QueueID: (domain: Int, attempt: UInt32)] = [:]
    private let hasReplies: Bool
    var hasAccounts = false
    var hasSubjects = false
    private(set) var events = 0
    /// Bytes of the last Enqueue and Outcome: as the first release writes them, and with facts.
    private(set) var sizes = [[0, 0], [0, 0]]
    private(set) var storeSeconds = 0.0
    var now: WallTime { WallTime(milliseconds: Self.start + self.milliseconds) }

    init(hasReplies: Bool) {
        self.hasReplies = hasReplies
        self.queue.events.isOn = true
        let open = OpenSession(
            node: "mail-1", incarnation: Incarnation(raw: 1), boot: 1, nonce: 1, credit: 2000,
            replayed: true, delivers: true)
        self.apply(Command(.openSession(open)))
    }

    private func apply(_ command: Command) {
        self.index += 1
        self.effects.removeAll(keepingCapacity: true)
        _ = self.queue.apply(
            command, index: self.index, stamp: QueueTime(milliseconds: UInt64(self.milliseconds)),
            effects: &self.effects)
        self.scheduler.takeNotes(from: &self.queue)
        for case .leased(let id, _) in self.effects { self.leased.append(id) }
        guard self.queue.events.records.count > 0 else { return }
        self.entries.entry(
            self.index, at: self.now, node: "mail-1", self.queue.events.records.bytes)
    }

    private func send(_ action: Command.Action) {
        self.sequence += 1
        self.events += 1
        self.milliseconds += Int64(self.dice.below(12))
        let known = self.sequence > 1 ? [self.sequence - 1...self.sequence - 1] : []
        let origin = Origin(
            session: SessionID(raw: 1), sequence: self.sequence, acknowledged: known)
        let command = Command(origin, action)
        self.sizes[action.kind == .enqueue ? 0 : 1] = [FeatureLevel.released, command.level].map {
            var writer = ByteWriter()
            command.written(at: $0).encode(into: &writer)
            return writer.count
        }
        self.apply(command)
    }

    private func hex(_ digits: Int) -> String {
        String(String(self.dice.next() | 1 << 63, radix: 16).suffix(digits))
    }

    /// Returns what the message can be traced by.
    func accept() -> [String] {
        let person = self.dice.below(1_000_000)
        let domain = person % 3 > 0 ? person % 5 : person % 1000
        let to = "\(Self.names[person % 8]).\(Base32.text(UInt64(person)).lowercased())"
        let shop = self.dice.below(20)
        var envelope = Envelope(
            sender: "orders@shop\(shop).example",
            recipients: [Recipient(address: "\(to)@provider\(domain).example")], user: "shop\(shop)"
        )
        let uuid = [8, 4, 4, 4, 12].map(self.hex).joined(separator: "-")
        let messageID = "<\(uuid)@shop\(shop).example>"
        envelope.facts[text: .messageID] = messageID
        envelope.facts[text: .author] = self.hasSubjects ? "billing@shop\(shop).example" : ""
        if self.hasSubjects {
            envelope.facts[text: .subject] = "Your invoice \(self.sequence) from Shop \(shop)"
        }
        if self.hasAccounts {
            envelope.facts[text: .account] = "customer\(self.dice.below(10_000))"
            envelope.facts[text: .tags] = "invoice=\(self.sequence)\n"
        }
        let bytes = UInt64(2000 + self.dice.below(60_000))
        let receipt = BodyReceipt(
            originalBytes: bytes, storedBytes: bytes, digest: .zero,
            holders: [Holder(node: "mail-1", incarnation: Incarnation(raw: 1))])
        self.send(
            .enqueue(
                Enqueue(
                    envelope: envelope, destinations: ["provider\(domain).example"],
                    receipt: receipt, acceptedAt: self.now + .milliseconds(-self.dice.below(4)),
                    receivedFrom: "[10.2.0.\(shop)]")))
        let id = QueueID(session: SessionID(raw: 1), sequence: self.sequence)
        self.hosts[id] = (domain, 1)
        while self.leased.count > 30 { self.settle(self.leased.remove(at: self.dice.below(30))) }
        return [id.text, messageID, envelope.recipients[0].address, envelope.sender]
    }

    private func settle(_ delivery: DeliveryID) {
        guard let (domain, attempt) = self.hosts[delivery.message] else { return }
        let isDeferred = attempt == 1 && self.dice.below(20) == 0
        self.hosts[delivery.message] = isDeferred ? (domain, 2) : nil
        let text = isDeferred ? "Greylisted, try again later" : "Ok: queued as \(self.hex(11))"
        let reply = Reply(
            isDeferred ? 451 : 250, EnhancedCode(isDeferred ? 4 : 2, 0, 0),
            self.hasReplies ? text : "")
        let verdict = Verdict(
            isDeferred ? .deferred : .delivered, reply, remoteHost: "mx.provider\(domain).example")
        var outcome = Outcome(
            delivery: delivery, attempt: attempt,
            lines: [Outcome.Line(recipient: 0, verdict: verdict)], endsLease: true)
        outcome.facts[text: .provider] = "provider\(domain).example"
        outcome.facts[text: .source] = "198.51.100.\(self.dice.below(2))"
        outcome.facts[text: .address] = "203.0.\(domain / 250).\(domain % 250)"
        outcome.facts[text: .tls] = "TLSv1.3"
        outcome.facts[text: .tlsCheck] = domain % 2 == 0 ? "dane" : "none"
        outcome.facts[text: .dkim] = "shop.example/s1"
        outcome.facts[number: .milliseconds] = UInt64(40 + self.dice.below(900))
        self.send(.outcome(outcome))
    }

    /// What a node does in about a second.
    func flush(into store: EventStore) {
        let time = QueueTime(milliseconds: UInt64(self.milliseconds))
        let commands = self.scheduler.nextWork(now: time, limit: 1000, term: 1, in: &self.queue)
        for command in commands { self.apply(command) }
        let began = seconds(CLOCK_THREAD_CPUTIME_ID)
        store.add(
            IndexRange(after: self.stored, last: self.index), of: Self.cluster, self.entries.bytes)
        self.storeSeconds += seconds(CLOCK_THREAD_CPUTIME_ID) - began
        self.entries.bytes.removeAll(keepingCapacity: true)
        self.stored = self.index
    }
}

@main enum Main {
    static func main() throws {
        let words = CommandLine.arguments.dropFirst().filter {
            !["--replies", "--accounts", "--subjects"].contains($0)
        }
        guard let folder = words.first, access(folder, F_OK) != 0,
            let count = words.count > 1 ? Int(words[1]) : 1_000_000
        else {
            print("usage: historybench NEW-FOLDER [events] [--replies] [--accounts] [--subjects]")
            exit(64)
        }
        let mail = Mail(hasReplies: CommandLine.arguments.contains("--replies"))
        mail.hasAccounts = CommandLine.arguments.contains("--accounts")
        mail.hasSubjects = CommandLine.arguments.contains("--subjects")
        let limits = HistoryLimits(keep: .seconds(1 << 28), bytes: 1 << 40, freeBytesMin: 0)
        var store = EventStore(directory: folder, files: DiskFiles(), limits: limits, now: mail.now)
        var samples: [[String]] = []
        while mail.events < count {
            let names = (0..<85).map { _ in mail.accept() }
            if mail.events >= samples.count * (count / 20) { samples.append(names[0]) }
            mail.flush(into: store)
        }
        store.close()
        store = EventStore(directory: folder, files: DiskFiles(), limits: limits, now: mail.now)
        let status = store.upkeep(at: mail.now)
        invariant(status.errors.isEmpty, "\(status.errors)")
        print("\(mail.events) events: \(Double(10 * status.bytes / mail.events) / 10) bytes each")
        for (name, size) in zip(["Enqueue", "Outcome"], mail.sizes) {
            print("\(name): \(size[1]) bytes, \(size[0]) without its facts")
        }
        print("storing: \(Int(mail.storeSeconds * 1e9) / mail.events) ns of CPU each")
        for isCold in [false, true] {
            for (place, name) in ["id", "Message-ID", "recipient", "sender"].enumerated() {
                let times = try samples.map { names in
                    if isCold { try Self.evict(folder) }
                    let began = seconds()
                    let trace = try store.search(for: [names[place]], since: nil, limit: 100).trace
                    invariant(!trace.messages.isEmpty, "\(names[place]) is found")
                    return Int((seconds() - began) * 1000)
                }.sorted()
                let (median, most) = (times[times.count / 2], times[times.count - 1])
                print(
                    "trace by \(name), \(isCold ? "cold" : "warm"): \(median) ms, at most \(most)")
            }
        }
        let searches = Searches(
            store: store, events: mail.events, period: Mail.start...mail.now.milliseconds,
            names: samples[samples.count / 2])
        for isCold in [false, true] {
            print("searches, \(isCold ? "cold" : "warm"):")
            guard try searches.run(after: { if isCold { try Self.evict(folder) } }) else {
                print("a search has overrun its time, or has read too much")
                exit(1)
            }
        }
    }

    /// Takes the folder's files out of the page cache.
    private static func evict(_ folder: String) throws {
        for name in try DiskFiles().list(folder) {
            let file = try DiskFiles().open("\(folder)/\(name)", .read)
            posix_fadvise(file, 0, 0, POSIX_FADV_DONTNEED)
            close(file)
        }
    }
}
