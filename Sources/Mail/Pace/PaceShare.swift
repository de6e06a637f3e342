// PaceShare.swift - names of quota rows that have a limit of their own, and how it is divided.
//
// Such a row has no base share: a node has what the row says, or nothing.

package import MailQueue

package enum PaceShare {
    private static let mark = UInt8(ascii: "@")
    private static let rateSuffix = "|rate"

    /// The row for a source's connections to a site.
    package static func connections(_ key: PaceKey) -> String { "@\(key.site)|\(key.source)" }

    /// The row for the parts of its rate.
    package static func rate(_ key: PaceKey) -> String { Self.connections(key) + Self.rateSuffix }

    /// No destination begins with the mark.
    package static func isOwn(_ name: String) -> Bool { name.utf8.first == Self.mark }

    /// Nil for a rate's row.
    package static func key(ofConnections name: String) -> PaceKey? {
        guard !name.hasSuffix(Self.rateSuffix), let bar = name.lastIndex(of: "|") else {
            return nil
        }
        return PaceKey(
            site: String(name[..<bar].dropFirst()), source: String(name[bar...].dropFirst()))
    }

    /// What a session has said about a row.
    package enum Need: Comparable {
        case none
        /// It has used the row.
        case former
        /// It has mail and no share.
        case first
        /// Its mail waits in spite of its share.
        case more
    }

    /// Equal shares for the sessions with mail. While no mail waits, former users keep theirs, so
    /// that their next message need not ask. What cannot be divided stays where it is.
    package static func divide(limit: UInt32, needs: [Need], shares: [UInt32]) -> [UInt32] {
        let least: Need = needs.contains(.more) ? .first : .former
        let takers = needs.indices.filter { needs[$0] >= least }.sorted {
            let (a, b) = (min(needs[$0], .first), min(needs[$1], .first))
            return (a, shares[$0], $1) > (b, shares[$1], $0)
        }
        var divided = needs.map { _ in UInt32(0) }
        for (rank, index) in takers.enumerated() {
            let count = UInt32(takers.count)
            divided[index] = limit / count + (rank < limit % count ? 1 : 0)
        }
        return divided
    }
}
