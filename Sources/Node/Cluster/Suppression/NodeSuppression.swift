// NodeSuppression.swift - the suppression list for SMTP sessions and operators; its settings.
//
// See       QueueModel/Tables/Suppression.

import MailQueue
package import NIOCore
import QueueModel
import Replication
package import SMTP
import Settings
import Synchronization

extension SuppressionPolicy {
    init(_ settings: Settings.Suppression) {
        self.init()
        guard settings.enabled else { return }
        (self.isOn, self.isAutomatic, self.interval) = (true, settings.automatic, settings.interval)
    }
}

extension Node {
    /// The leader's settings count. Runs once a second.
    func proposeSuppressionPolicy() {
        let wanted = self.context.clusterSettings.suppression
        guard self.phase == .ready, self.context.machine.isReadyLeader,
            self.context.kept.isCurrent
        else { return }
        if self.context.machine.queue.records.suppressionPolicy != wanted {
            self.proposeAsLeader(
                Command(self.context.machine.queue.records.action(setting: wanted)))
        }
        let lifetime = self.context.clusterSettings.suppressionLifetime
        if self.context.machine.queue.records.automaticLifetime ?? .zero != lifetime {
            let action = self.context.machine.queue.records.action(
                settingAutomaticLifetime: lifetime)
            self.proposeAsLeader(Command(action))
        }
        let interval = self.context.clusterSettings.suppressionInterval
        guard self.context.machine.queue.records.accountsInterval != interval else { return }
        let action = self.context.machine.queue.records.action(settingAccountsInterval: interval)
        self.proposeAsLeader(Command(action))
    }

    /// Tells SMTP sessions whether they must ask.
    func shareSuppressionPolicy() {
        let isOn = self.context.machine.queue.records.suppressionPolicy.isOn
        self.shared.suppresses.store(isOn, ordering: .relaxed)
    }
}

extension Intake {
    package var suppresses: Bool { self.node.shared.suppresses.load(ordering: .relaxed) }

    package func findSuppression(
        of address: String, on loop: any EventLoop, answer: @escaping (Reply?) -> Void
    ) {
        self.node.reply(to: answer, on: loop) { node in
            node.context.machine.queue.records.refusal(of: address)?.reply
        }
    }

    package func findSuppression(
        of address: String, for mail: SuppressibleMail, on loop: any EventLoop,
        answer: @escaping (SuppressionCause?) -> Void
    ) {
        self.node.reply(to: answer, on: loop) { node in
            node.context.machine.queue.records.suppression(of: address, for: mail)
        }
    }
}

extension NodeAccess {
    /// Whether suppression is on, in the state or in this node's settings. A leader first proposes
    /// its settings, so that an edit right after a reload is applied under them.
    package func prepareSuppression() async throws(NodeError) -> Bool {
        try await self.whenReady { node in
            node.proposeSuppressionPolicy()
            let isOn = node.context.machine.queue.records.suppressionPolicy.isOn
            return isOn || node.context.clusterSettings.suppression.isOn
        }
    }
}
