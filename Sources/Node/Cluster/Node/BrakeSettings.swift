// BrakeSettings.swift - brings the leader's `[brake]` into the replicated state.

import MailQueue
import QueueModel
import Replication
import Settings
import Tables

extension BrakePolicy {
    init(_ settings: Settings.Brake) {
        self.init()
        self.badMailboxes = Limit(
            minimum: settings.minRecipients, report: settings.reportBadMailboxes,
            pause: settings.pauseBadMailboxes)
        self.complaints = Limit(
            minimum: settings.minReportable, report: settings.reportComplaints,
            pause: settings.pauseComplaints)
        self.reportingProviders = settings.reportingProviders
        self.abuse.reportSpam = settings.reportSpamRefusals ?? 0
        self.abuse.pauseSpam = settings.pauseSpamRefusals ?? 0
        self.abuse.reportVolume = settings.reportKeyVolume ?? 0
        self.abuse.pauseVolume = settings.pauseKeyVolume ?? 0
        self.abuse.minKeyRecipients = settings.minKeyRecipients
    }
}

extension Node {
    /// Runs once a second.
    func proposeBrakePolicy() {
        let wanted = self.context.clusterSettings.brake
        guard self.phase == .ready, self.context.machine.isReadyLeader, self.context.kept.isCurrent,
            self.context.machine.queue.records.brakePolicy != wanted
        else { return }
        self.proposeAsLeader(Command(.change(TableBatch(put: wanted))))
    }
}
