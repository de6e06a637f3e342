// AccountChanges.swift - the events of a verified or lost domain, and of a paused account.
//
// An application needs to know when its domain is verified or lost, and when its account is paused.
// These changes have several causes, so `apply` derives the events from the rows: it notes each
// row's state before a batch of changes, and compares the state afterwards. For example, a pause by
// an operator and an automatic pause both produce `accountPaused` here.
//
// Such an event is encoded like an event of mail that has left the queue, without a recipient. For
// a domain, the sender is `@DOMAIN`, and the expiry is the end of the grace period. The queue id
// only makes the event's id unique.

import Primitives
import QueueModel
import SMTP
import Tables

/// What events tell of a domain or an account.
enum ReportedState {
    case unverified, verified, inGrace, running, partlyPaused, paused

    fileprivate init(pause: AccountRow.Pause?) {
        self = pause.map { $0.stream == nil ? .paused : .partlyPaused } ?? .running
    }

    fileprivate init(domain: SigningDomain?) {
        guard let domain, domain.isVerified else {
            self = .unverified
            return
        }
        self = domain.endOfGrace == nil ? .verified : .inGrace
    }
}

extension SentCopy {
    fileprivate init(about account: AccountID, sender: String) {
        self.init(
            id: QueueID(session: .none, sequence: StableHash.of(account.name + sender) >> 16),
            recipient: 0, reference: 0)
        self.sender = sender
        self.message.account = account
    }
}

extension EventRecorder {
    /// Call before the batch is applied, and give the result to `recordChanges` afterwards.
    func reportedStates(in batch: TableBatch, _ records: ClusterRecords) -> [(
        RowKey, ReportedState
    )] {
        guard self.isOn, self.isApplying,
            records.entryLevel >= FeatureLevel.accountEvents
        else { return [] }
        var states: [(RowKey, ReportedState)] = []
        for change in batch.changes where change.value != nil {
            if change.table == SigningDomain.table.id {
                let row = records.row(SigningDomain.self, change.key)
                states.append((change.key, ReportedState(domain: row)))
            } else if change.table == AccountRow.table.id {
                let row = records.row(AccountRow.self, change.key)
                states.append((change.key, ReportedState(pause: row?.pause)))
            }
        }
        return states
    }

    mutating func recordChanges(since states: [(RowKey, ReportedState)], in records: ClusterRecords)
    {
        for (key, old) in states {
            switch old {
            case .paused: continue
            case .running, .partlyPaused:
                guard let account = records.row(AccountRow.self, key),
                    let pause = account.pause, ReportedState(pause: pause) != old
                else { continue }
                var subject = SentCopy(about: account.id, sender: "")
                subject.message.streamMark = pause.stream.map {
                    $0 == .bulk ? .bulk : .transactional
                }
                self.add(.accountPaused, EventDetails(reason: pause.reason), of: subject)
            case .unverified, .verified, .inGrace:
                guard let domain = records.row(SigningDomain.self, key),
                    ReportedState(domain: domain) != old
                else { continue }
                self.recordState(of: domain, in: records)
            }
        }
    }

    private mutating func recordState(of domain: SigningDomain, in records: ClusterRecords) {
        var owner = records.activeAccount(named: domain.account)?.id ?? .noAccount
        if Platform.name(ofOwner: domain.account) != nil { owner = .own(domain.account) }
        var subject = SentCopy(about: owner, sender: "@" + domain.name)
        var details = EventDetails(reason: domain.isVerified ? "" : "unverified")
        if let end = domain.endOfGrace {
            var facts = Facts<MessageFact>()
            facts[number: .expiresIn] = 0
            subject.message.timing = Timing(facts, acceptedAt: end)
            details.reason = "record_gone"
        }
        self.add(
            details.reason.isEmpty ? .domainVerified : .domainLost, details, of: subject)
    }
}
