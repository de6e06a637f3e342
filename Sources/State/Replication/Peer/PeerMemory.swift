// PeerMemory.swift - remembers each peer disk's state, to detect rollbacks and clones.
//
// Takes     the disk state that peers report, and the indexes that they acknowledge.
// Gives     whether a disk is accepted.
// Catches   a rolled-back disk: it has a lower boot number, an older term, or a shorter log than it
//           acknowledged. Any one of these is proof. Such a member could break its Raft promises,
//           so it gets no votes and no log. Also a cloned disk: two processes with one boot number.
//           The queue (`OpenSession`) catches clones with equal boot numbers, whichever nodes they
//           meet: a session is void unless its boot number exceeds the incarnation's previous one.
//           That rule is replicated and survives restarts. A wiped disk has a new incarnation in
//           its identity file and is not refused.
// Sound     only monotonic values are remembered. A new leader may truncate a log, so an index
//           counts only once acknowledged AND committed. Terms come from the hard state, not the
//           last entry. Hellos of one process are not compared, because they may be reordered.
// Forgets   everything on restart; beyond `incarnationsMax`, the least recently heard disk.

package import Primitives

package struct PeerMemory: Hashable, Sendable {
    package static let incarnationsMax = 1024

    package struct Shown: Hashable, Sendable {
        package var incarnation: Incarnation
        package var boot: BootNumber
        /// The term in the Raft hard state.
        package var term: UInt64
        /// In a report: the last log index. In memory: the last acknowledged, committed index.
        package var index: UInt64
        /// Random per process; 0 if unknown.
        package var process: UInt64

        package init(
            incarnation: Incarnation, boot: BootNumber, term: UInt64, index: UInt64,
            process: UInt64 = 0
        ) {
            self.incarnation = incarnation
            self.boot = boot
            self.term = term
            self.index = index
            self.process = process
        }
    }

    /// Least recently heard first.
    private var known: [Shown] = []
    /// Number of times a rolled-back or cloned disk was refused.
    package private(set) var refused: UInt64 = 0

    package init() {}

    /// The remembered state of `incarnation`, if any.
    package func shown(by incarnation: Incarnation) -> Shown? {
        self.known.first { $0.incarnation == incarnation }
    }

    /// False if the disk was rolled back or cloned.
    package func admits(_ disk: Shown) -> Bool {
        guard let known = self.shown(by: disk.incarnation) else { return true }
        if known.process != 0, disk.process != 0 {
            if disk.process == known.process { return true }
            if disk.boot == known.boot { return false }
        }
        return disk.boot >= known.boot && disk.term >= known.term && disk.index >= known.index
    }

    /// Records a disk's Hello. Returns false and ignores it if the disk was rolled back or cloned.
    package mutating func recordHello(_ disk: Shown) -> Bool {
        guard self.admits(disk) else {
            self.refused += 1
            return false
        }
        self.change(disk.incarnation) {
            if disk.boot >= $0.boot { $0.process = disk.process }
            $0.boot = max($0.boot, disk.boot)
            $0.term = max($0.term, disk.term)
        }
        return true
    }

    /// Records that an accepted disk acknowledged the log up to `index` in `term`.
    ///
    /// - Parameter commit: known to be committed here.
    package mutating func acknowledged(
        _ incarnation: Incarnation, index: UInt64, term: UInt64, commit: UInt64
    ) {
        self.change(incarnation) {
            $0.index = max($0.index, min(index, commit))
            $0.term = max($0.term, term)
        }
    }

    private mutating func change(_ incarnation: Incarnation, _ body: (inout Shown) -> Void) {
        var entry = Shown(incarnation: incarnation, boot: 0, term: 0, index: 0)
        if let last = self.known.last, last.incarnation == incarnation {
            // The usual case: nothing moves.
            entry = self.known.removeLast()
        } else if let at = self.known.firstIndex(where: { $0.incarnation == incarnation }) {
            entry = self.known.remove(at: at)
        } else if self.known.count == Self.incarnationsMax {
            self.known.removeFirst()
        }
        body(&entry)
        self.known.append(entry)
    }
}
