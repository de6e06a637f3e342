// VersionWait.swift - lets a member with a new disk start although it has refused its files.
//
// A rebuilt machine may have a faulty file, while its cluster works. It can then run with the
// cluster's settings, as a member with a saved version would. But the first nodes of a new cluster
// look the same, and their operator must learn of the fault. So the process ends with that fault,
// if it hears no leader soon, or if its cluster has no version.

import Cluster
import CommandIO
import Glibc
import Logging
import Operations
import Synchronization

enum VersionWait {
    private static let patience = Duration.seconds(20)
    /// The value is nil unless the node waits.
    private static let refusal = Mutex<SettingsRefusal?>(nil)
    static let node = Mutex<NodeAccess?>(nil)

    static func begin(despite refusal: SettingsRefusal) {
        say("\(refusal)\nposthouse: asking the other nodes for the cluster's settings", .critical)
        Self.refusal.withLock { $0 = refusal }
        Task {
            // A node that has a quorum is catching up, and its start then ends the wait.
            repeat {
                try await Task.sleep(for: Self.patience)
                guard Self.refusal.withLock({ $0 != nil }) else { return }
            } while await Self.node.withLock({ $0 })?.state().hasQuorum == true
            Self.end(hasVersion: false)
        }
    }

    /// Only the first call has an effect. The node has handled no mail, so it can exit at once.
    static func end(hasVersion: Bool) {
        guard let refusal = Self.refusal.withLock({ $0.take() }), !hasVersion else { return }
        StandardError.limitLastWrites(exitingWith: ExitStatus.configuration.rawValue)
        say("\(refusal)\nposthouse: no other node has provided settings", .critical)
        _exit(ExitStatus.configuration.rawValue)
    }
}
