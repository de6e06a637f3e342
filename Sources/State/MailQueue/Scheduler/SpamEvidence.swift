// SpamEvidence.swift - decides whether an account is at fault for its refusals as spam.
//
// A provider may call everybody's mail spam for a while, and that must pause nobody. So a refusal
// stays open until the provider accepts somebody else's mail. Another node may deliver that mail,
// so the scheduler compares the results of all nodes, of which `apply` leaves it notes. The leader
// proposes the decisions, and `apply` only obeys them.
//
// For example, Gmail refuses 40 recipients of shop at node a, and then accepts a message of club
// from node b. The 40 refusals are confirmed. If Gmail has refused club too in the meantime, the
// refusals of both accounts are excused. Both are then suspects for an hour, and further refusals
// of a suspect are confirmed. So two senders of spam do not excuse each other for long.
//
// A node's judge also excuses the refusals that one source address explains; see `SpamRuling`.
//
// Durable   nothing, but every node keeps the evidence, so a new leader has it. Refusals that the
//           leader has forgotten stay open, so they warn but cause no pause.
// See       Brake; Docs/Internals/History.md#statistics.

import Primitives
import QueueModel
import SMTP

/// What one log entry tells `SpamEvidence`. It is not replicated state.
struct SpamNotes: Sendable {
    enum Note {
        case refused(AccountID, MailStream, provider: String)
        case delivered(AccountID, provider: String)
        /// A node's judge has excused refusals of the account with this name.
        case excused(String, recipients: UInt64, provider: String)
        case resumed(AccountID)
        case obeyed(SpamDecision)
    }

    fileprivate var notes: [Note] = []
    /// The providers that have open refusals. Other deliveries need no note.
    fileprivate var watched: Set<String> = []

    mutating func add(_ note: Note) { self.notes.append(note) }

    mutating func addDelivery(of owner: AccountID, at provider: String) {
        guard !self.watched.isEmpty, self.watched.contains(provider) else { return }
        self.add(.delivered(owner, provider: provider))
    }

    mutating func clear() {
        if !self.notes.isEmpty { self.notes.removeAll(keepingCapacity: true) }
    }
}

struct SpamEvidence {
    /// The entry with the oldest refusal gives way to a new one beyond this number.
    static let entriesMax = 256
    /// An older result says nothing about a provider's present state.
    static let memory = Duration.seconds(3600)
    /// A node with other evidence than the leader's must not propose its decisions much later.
    static let decisionLifetime = Duration.seconds(60)

    /// The refusals of one stream of an account at one provider.
    private struct Entry {
        let provider: String
        let owner: AccountID
        let stream: MailStream
        /// This many refused recipients are neither confirmed nor excused.
        var open: UInt64 = 0
        var refusedAt = QueueTime.zero
        var suspectUntil = QueueTime.zero
    }

    /// The entry with the newest refusal comes last.
    private var entries: [Entry] = []
    /// The decisions that the log does not have yet, the oldest first.
    private var pending: [(decision: SpamDecision, at: QueueTime)] = []

    /// Returns the command that the leader should propose, if there is one.
    func command(at now: QueueTime) -> Command? {
        guard let newest = self.pending.last, now - newest.at <= Self.decisionLifetime else {
            return nil
        }
        return Command(.decideSpam(self.pending.map(\.decision)))
    }

    /// Call after each `apply`.
    mutating func take(_ spam: inout SpamNotes, at now: QueueTime) {
        guard !spam.notes.isEmpty else { return }
        self.entries.removeAll { now - $0.refusedAt > Self.memory }
        self.pending.removeAll { now - $0.at > Self.decisionLifetime }
        for note in spam.notes {
            switch note {
            case .refused(let owner, let stream, let provider):
                self.addRefusal(Entry(provider: provider, owner: owner, stream: stream), at: now)
            case .delivered(let owner, let provider): self.addDelivery(of: owner, at: provider, now)
            case .excused(let name, let recipients, let provider):
                self.excuse(recipients, of: name, at: provider, now)
            case .resumed(let owner):
                self.entries.removeAll { $0.owner == owner }
                self.pending.removeAll { $0.decision.owner == owner }
            case .obeyed(let decision):
                let index = self.pending.firstIndex { $0.decision == decision }
                if let index { self.pending.remove(at: index) }
            }
        }
        spam.clear()
        spam.watched = Set(self.entries.filter { $0.open > 0 }.map(\.provider))
    }

    private mutating func addRefusal(_ new: Entry, at now: QueueTime) {
        let known = self.entries.lastIndex {
            $0.provider == new.provider && $0.owner == new.owner && $0.stream == new.stream
        }
        var entry = known.map { self.entries.remove(at: $0) } ?? new
        entry.open += 1
        entry.refusedAt = now
        if self.entries.count == Self.entriesMax { self.entries.removeFirst() }
        self.entries.append(entry)
    }

    private mutating func addDelivery(of owner: AccountID, at provider: String, _ now: QueueTime) {
        let found = self.openEntries(at: provider)
        let isShared = Set(found.map { self.entries[$0].owner }).count > 1
        for index in found {
            let entry = self.entries[index]
            let isConfirmed = !isShared || now < entry.suspectUntil
            // A spam filter lets some spam pass, so the account's own delivery proves nothing.
            if isConfirmed, entry.owner == owner { continue }
            self.close(entry.open, of: index, isConfirmed: isConfirmed, at: now)
            self.entries[index].suspectUntil = now + Self.memory
        }
    }

    /// Divides a judge's excuse among the account's streams, the one refused last first.
    private mutating func excuse(
        _ recipients: UInt64, of account: String, at provider: String, _ now: QueueTime
    ) {
        var rest = recipients
        for index in self.openEntries(at: provider).reversed()
        where rest > 0 && self.entries[index].owner.name == account {
            let count = min(rest, self.entries[index].open)
            rest -= count
            self.close(count, of: index, isConfirmed: false, at: now)
        }
    }

    private func openEntries(at provider: String) -> [Int] {
        self.entries.indices.filter {
            self.entries[$0].open > 0 && self.entries[$0].provider == provider
        }
    }

    private mutating func close(
        _ count: UInt64, of index: Int, isConfirmed: Bool, at now: QueueTime
    ) {
        self.entries[index].open -= count
        let decision = SpamDecision(
            owner: self.entries[index].owner, stream: self.entries[index].stream,
            isConfirmed: isConfirmed, recipients: count)
        if self.pending.count == SpamDecision.countMax { self.pending.removeFirst() }
        self.pending.append((decision, now))
    }
}
