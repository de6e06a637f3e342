// Recording.swift - what the history takes besides the queue's own events: refusals and subjects.

package import Admission
import Cluster
import Directories
import MailQueue
import Primitives
import SMTP
package import Settings
import Synchronization

extension HistoryService {
    package func attach(to admission: AdmissionService, _ settings: Settings) {
        self.use(settings)
        admission.recorder.attach { [node = self.node] refused in
            let level = await node.peek { queue, _ in queue.level }
            guard level >= FeatureLevel.messageRecord else { return }
            _ = try await node.propose(.refusals(refused))
        }
    }

    package func use(_ settings: Settings) {
        self.keepsSubjects.store(settings.history.subjects, ordering: .relaxed)
    }

    func recordsSubjects(of account: AccountID?) -> Bool {
        account.flatMap { self.accounts.row($0.name)?.options.keepsSubjects }
            ?? self.keepsSubjects.load(ordering: .relaxed)
    }
}
