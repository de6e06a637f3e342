// Recording.swift - what the history takes besides the queue's own events: refusals and subjects.

package import Admission
import Cluster
import Directories
import Primitives
import QueueModel
package import SMTP
package import Settings
import Synchronization

extension HistoryService {
    package func attach(to admission: AdmissionService, _ settings: Settings) {
        self.use(settings)
        admission.recorder.attach { [node = self.node] refused in
            guard !refused.isEmpty else { return true }
            let result = await node.proposeUntilAnswered(.refusals(refused))
            guard result == .refused(.sessionClosed) else { return true }
            return await node.error(for: result) == .stopping
        }
    }

    package func use(_ settings: Settings) {
        self.keepsSubjects.withLock { $0 = settings.history.subjects }
        let local = LocalAddresses(
            hostname: settings.node.hostname, domain: settings.relay.defaultDomain,
            routes: settings.routedDomains)
        self.localAddresses.withLock { $0 = local }
    }

    /// How admission completes `root@localhost`, and so how the history has it.
    package var local: LocalAddresses? { self.localAddresses.withLock { $0 } }

    func recordsSubjects(of account: AccountID?) -> Bool {
        account.flatMap { self.accounts.options(of: $0.name)?.keepsSubjects }
            ?? self.keepsSubjects.withLock { $0 }
    }
}
