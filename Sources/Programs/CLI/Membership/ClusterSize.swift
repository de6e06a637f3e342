// ClusterSize.swift - the smallest cluster that nodes form, or leave behind, by themselves.

package enum ClusterSize {
    /// Fewer nodes could not survive the loss of one.
    package static let nodesMin = 3
}
