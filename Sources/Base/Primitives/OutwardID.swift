// OutwardID.swift - a message id that is unique among clusters, for clients of Amazon SES.
//
// A queue id consists of two counters, which start at the same values in every cluster. Programs
// that were written for SES store its `MessageId` under a unique index, so a second cell or a new
// data directory would give them an id that they already have. The outward id therefore appends the
// cluster's random id to the queue id: `1D-4KZ` becomes `1D-4KZ-7M2XQ0B9TRC4F`.
//
// A notification must repeat exactly the id that the sender received. The current cluster id cannot
// provide that: it changes with a restore, and earlier releases gave out plain queue ids. A message
// therefore stores the id of its cluster in `MessageFact.acceptingCluster` if its sender received
// an outward id. Its events and its unsubscribe links carry that fact.

extension QueueID {
    /// The cluster's part has a fixed length, so that ordinary words are not mistaken for ids.
    private static let clusterDigits = 13

    /// Returns the outward id, or the plain queue id if `cluster` is nil.
    package func outwardText(in cluster: ClusterID?) -> String {
        guard let cluster else { return self.text }
        let digits = Base32.text(cluster.raw)
        let zeros = String(repeating: "0", count: Self.clusterDigits - digits.utf8.count)
        return "\(self.text)-\(zeros)\(digits)"
    }

    static func isClusterPart(_ digits: Substring.UTF8View) -> Bool {
        digits.count == Self.clusterDigits && Base32.value(digits) != nil
    }
}
