// RecentMail.swift - what has become of the newest mail, by the time at which it came.
//
// Why       a result counts for the second in which its message came. So the retries of old mail to
//           dead domains say nothing about today's mail, however quiet the relay is.
// Never     state: it is not saved or hashed, and `apply` decides nothing by it. All nodes count
//           the same log, each from its own start on.
// See       FlowSurvey, which reads it.

import Primitives
import QueueModel

struct RecentMail: Sendable {
    static let accountsMax = 1024
    static let samplesMax = 8
    private static let destinationsMax = 1024

    /// The recipients that came in one period.
    struct Cohort: Sendable {
        let period: UInt64
        var waiting = 0
        var delivered = 0
        var failed = 0
        var arrivals: UInt64 = 0
        var samples: [(message: QueueID, recipient: Int)] = []
        var failures: [FlowSurvey.Sample] = []
    }

    /// The last periods in which mail came, the oldest first.
    struct Series: Sendable {
        let periodMilliseconds: UInt64
        var cohorts: [Cohort] = []
        var deliveredAt: QueueTime?
        var deliveredTo = ""

        /// They cover a minute of steady mail.
        private var cohortsMax: Int { Int(60_000 / self.periodMilliseconds) }

        var newest: QueueTime {
            QueueTime(milliseconds: (self.cohorts.last?.period ?? 0) * self.periodMilliseconds)
        }

        mutating func add(_ change: Change, stamp: UInt64, now: QueueTime) {
            let period = stamp / self.periodMilliseconds
            if case .delivered(let destination) = change {
                self.deliveredAt = now
                self.deliveredTo = destination
            }
            if case .came = change, self.cohorts.last?.period != period {
                if self.cohorts.count == self.cohortsMax { self.cohorts.removeFirst() }
                self.cohorts.append(Cohort(period: period))
            }
            var index = self.cohorts.count - 1
            while index >= 0, self.cohorts[index].period > period { index -= 1 }
            guard index >= 0, self.cohorts[index].period == period else { return }
            self.cohorts[index].add(change)
        }
    }

    enum Change {
        case came(QueueID, recipient: Int)
        case delivered(to: String)
        indirect case failed(FlowSurvey.Sample)
        /// Somebody has decided that it is not sent.
        case withdrawn
    }

    private(set) var all = Series(periodMilliseconds: 1000)
    /// The mail of clients that may not relay. It is not part of `all`.
    private(set) var incoming = Series(periodMilliseconds: 1000)
    private(set) var accounts: [String: Series] = [:]
    /// When the last mail without an account came.
    private(set) var withoutAccountAt: QueueTime?
    /// The destination that has last accepted mail without an account.
    private(set) var withoutAccountTo = ""
    private var sweptAt = QueueTime.zero
    /// The last delivery to each destination, by the hash of its name. A collision forgets one.
    private var deliveries: [(hash: UInt64, at: QueueTime, name: String)] = []

    /// Returns the domains that have accepted mail. The last domain of each account comes before
    /// the other domains, so that one customer cannot choose all the targets of the probes.
    func controls(at now: QueueTime) -> [FlowSurvey.Control] {
        func newest(_ all: [FlowSurvey.Control]) -> ArraySlice<FlowSurvey.Control> {
            all.filter { !$0.destination.isEmpty && !QueueGroup.isHop($0.destination) }
                .sorted {
                    ($0.sinceDelivery, $0.destination, $0.account ?? "")
                        < ($1.sinceDelivery, $1.destination, $1.account ?? "")
                }.prefix(FlowSurvey.controlsMax / 2)
        }
        let last = self.accounts.map { ($0.key, $0.value.deliveredTo) }
        let ofAccounts = (last + [("", self.withoutAccountTo)]).compactMap { account, domain in
            self.lastDelivery(to: domain).map {
                FlowSurvey.Control(destination: domain, sinceDelivery: now - $0, account: account)
            }
        }
        let others = self.deliveries.map {
            FlowSurvey.Control(destination: $0.name, sinceDelivery: now - $0.at)
        }
        return Array(newest(ofAccounts) + newest(others))
    }

    mutating func addIncoming(_ change: Change, stamp: UInt64, now: QueueTime) {
        self.incoming.add(change, stamp: stamp, now: now)
    }

    mutating func add(_ change: Change, account: String, stamp: UInt64, now: QueueTime) {
        self.all.add(change, stamp: stamp, now: now)
        guard case .came = change else {
            if !account.isEmpty {
                self.accounts[account]?.add(change, stamp: stamp, now: now)
            } else if case .delivered(let destination) = change {
                self.withoutAccountTo = destination
            }
            return
        }
        guard !account.isEmpty else {
            self.withoutAccountAt = now
            return
        }
        if self.accounts.count >= Self.accountsMax, self.accounts[account] == nil {
            self.sweep(now)
            guard self.accounts.count < Self.accountsMax else { return }
        }
        self.accounts[account, default: Series(periodMilliseconds: 5000)]
            .add(change, stamp: stamp, now: now)
    }

    /// Makes room: keeps the accounts whose last mail is recent and not delivered.
    private mutating func sweep(_ now: QueueTime) {
        guard now - self.sweptAt >= .seconds(5) else { return }
        self.sweptAt = now
        self.accounts = self.accounts.filter {
            $0.value.cohorts.last?.delivered == 0 && now - $0.value.newest < FlowSurvey.memory
        }
    }

    mutating func noteDelivery(to destination: String, at now: QueueTime) {
        if self.deliveries.isEmpty {
            self.deliveries = Array(repeating: (0, .zero, ""), count: Self.destinationsMax)
        }
        let (hash, place) = Self.place(of: destination)
        self.deliveries[place] = (hash, now, destination)
    }

    func lastDelivery(to destination: String) -> QueueTime? {
        let (hash, place) = Self.place(of: destination)
        guard !self.deliveries.isEmpty, self.deliveries[place].hash == hash else { return nil }
        return self.deliveries[place].at
    }

    private static func place(of destination: String) -> (hash: UInt64, place: Int) {
        let hash = StableHash.of(destination)
        return (hash, Int(hash % UInt64(Self.destinationsMax)))
    }

    /// Our own reports are left out: when everything bounces, they are what is delivered.
    mutating func noteRecent(
        _ measure: Measure, _ recipient: Int, of message: MessageRow, to destination: String,
        account: String, _ details: borrowing EventDetails, time: QueueTime
    ) {
        guard message.flags.isDisjoint(with: [.isReport, .awaitsTime]) else {
            return
        }
        var change = RecentMail.Change.withdrawn
        if measure == .accepted {
            change = .came(message.queueID, recipient: recipient)
        } else if measure == .delivered {
            change = .delivered(to: destination)
            self.noteDelivery(to: destination, at: time)
        } else if measure == .deferred {
            return
        } else if measure == .expired || measure == .returned && details.by.isEmpty
            || details.by.hasPrefix("rule ")
        {
            // A standing rule may have been forgotten, unlike a command that was just given.
            var sample = FlowSurvey.Sample(.failed, destination)
            sample.identify(recipient, of: message)
            sample.account = account
            sample.take(details.verdict)
            change = .failed(sample)
        }
        let stamp = message.stamp
        if message.isIncoming {
            self.addIncoming(change, stamp: stamp, now: time)
        } else {
            self.add(change, account: account, stamp: stamp, now: time)
        }
    }
}

extension RecentMail.Cohort {
    fileprivate mutating func add(_ change: RecentMail.Change) {
        switch change {
        case .came(let message, let recipient):
            self.waiting += 1
            self.arrivals += 1
            return Self.sample((message, recipient), number: self.arrivals, into: &self.samples)
        case .delivered: self.delivered += 1
        case .failed(let failure):
            self.failed += 1
            Self.sample(failure, number: UInt64(self.failed), into: &self.failures)
        case .withdrawn: break
        }
        self.waiting = max(0, self.waiting - 1)
        guard self.waiting == 0 else { return }
        self.samples.removeAll(keepingCapacity: true)
        self.arrivals = 0
    }

    /// Reservoir sampling, with a hash for dice so that all nodes choose alike.
    private static func sample<Item>(_ item: Item, number: UInt64, into items: inout [Item]) {
        guard items.count == RecentMail.samplesMax else {
            items.reserveCapacity(RecentMail.samplesMax)
            return items.append(item)
        }
        var hash = StableHash()
        hash.add(number)
        let place = Int(hash.value % number)
        if place < items.count { items[place] = item }
    }
}
