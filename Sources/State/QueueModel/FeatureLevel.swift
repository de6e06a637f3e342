// FeatureLevel.swift - the table of features and the log levels that introduced them.
//
// Why       nodes of two releases run together during an upgrade. An unknown encoding would
//           terminate the older one, and different rules for one entry would make their states
//           diverge. So every new encoding or rule belongs to a new level, and applies only to
//           entries written at that level.
// Order     the state has a level, raised by a log entry. A proposer stamps each command with the
//           level of its own applied state. `apply` selects its rules by that stamp.
// Never     lowered, or derived from the capabilities of the running program. A feature never
//           compares with `newest`, which moves: it has a constant of its own.
// See       Docs/Internals/Formats.md (feature levels), Command.written(at:), LevelTests.

/// How a command is written, and by which rules it is applied: one number for both.
///
/// A checkpoint row is rewritten only when it changes, so it may predate the state's level. Its
/// encoding therefore depends only on its contents, never on the level. A row without newer data
/// keeps the original format.
package enum FeatureLevel {
    /// The first release. Its encoding has not changed since.
    package static let released: UInt8 = 2
    /// An account's row says whether anybody has stated `own`.
    package static let statedKinds: UInt8 = 8
    /// The row of a new `[[webhook]]` says that its `bounced` includes the hard bounces.
    package static let allBounces: UInt8 = 8
    /// The highest that this program reads and writes. Legacy/ReplayedFeatures.swift has the
    /// features of the earlier levels.
    package static let newest: UInt8 = 8
    /// The lowest at which a node opens a session, and so handles mail. A cluster below it raises
    /// itself to it. Only `apply`, the codecs and the checkpoints know lower levels.
    package static let oldestServed: UInt8 = 7

    /// The brake counts and pauses each stream by itself, and compares an account's refusals for
    /// spam with the results of all nodes.
    package static let streamPauses: UInt8 = 8
    /// The queue recognizes a client's retry by its fingerprint.
    package static let repeats: UInt8 = 8
}

extension Command {
    /// A `raise` is written at or below the level that it activates.
    package var isRaise: Bool { if case .raise = self.action { true } else { false } }
}
