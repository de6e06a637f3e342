// ClusterSettings.swift - the settings that are part of the replicated state.
//
// See       Cluster/Node/ClusterSettingsFile, which takes them from the applied settings.

/// Settings that `apply` needs: replicated, so that all nodes decide alike.
package struct ClusterSettings: Hashable, Sendable {
    /// The wait after each counted attempt; the last repeats; each ± 10 %. Not empty.
    package var retry: [Duration] = [60, 300, 900, 1800, 3600, 7200, 14_400].map { .seconds($0) }
    /// Counted from Enqueue.
    package var expire = Duration.seconds(5 * 86_400)
    /// Counted from Enqueue; zero: no notice.
    package var delayNotice = Duration.seconds(4 * 3600)
    package var connectionsPerDestination: UInt32 = 20
    /// R: an Enqueue with fewer holders is refused.
    package var copies: UInt32 = 1
    /// Applies to node sessions opened from now on.
    package var session = SessionTiming()
    package var suspensionFirst = Duration.seconds(60)
    /// Suspensions double up to this; one that ended this long ago is forgotten.
    package var suspensionMax = Duration.seconds(900)
    /// A delivery whose holder died, or whose body failed, this often is held for the operator.
    package var suspectMax: UInt32 = 20

    /// Leases that one destination may have at once, so that a slow one cannot take all credit.
    package var leasesPerDestination: UInt32 {
        let (leases, overflow) = self.connectionsPerDestination.multipliedReportingOverflow(by: 8)
        return overflow ? .max : max(1, leases)
    }

    package init() {}

    /// After this time, a destination or a pool counts as lost for mail that has expired.
    package var lastingOutage: Duration { min(self.suspensionMax, self.expire / 2) }
}
