// DiskFaults.swift - scripted or random faults of a simulated disk.

import Glibc
import Primitives

/// The calls that can be made to fail.
package enum DiskCall: CaseIterable, Sendable {
    case open, write, read, sync, rename, allocate, syncDirectory
}

package struct DiskFaults {
    private struct Failure {
        var call: DiskCall
        var callsBefore: Int
        var errno: Int32
    }

    /// Paths that contain one of these words are never synced, though the disk says so.
    package var liesAbout: [String] = []
    /// Room for all files together; nil: enough for everything.
    package var capacityBytes: Int?
    /// Minimum duration of a sync.
    package var slowness = Duration.zero
    /// No sync ends.
    var isHung = false
    var isReadOnly = false
    private var failure: Failure?
    /// A call has failed, and the process that made it has not ended yet.
    package internal(set) var hasFailed = false

    /// Fails one call of this kind after the given number of successful calls.
    package mutating func fail(_ call: DiskCall, after count: Int, errno: Int32 = EIO) {
        self.failure = Failure(call: call, callsBefore: count, errno: errno)
    }

    /// No call fails any more, and there is room.
    package mutating func heal() {
        self.failure = nil
        self.capacityBytes = nil
        self.slowness = .zero
    }

    /// - Returns: the errno with which this call fails; nil: it does not.
    mutating func code(of call: DiskCall) -> Int32? {
        if self.isReadOnly, [.write, .rename, .allocate].contains(call) {
            self.hasFailed = true
            return EROFS
        }
        guard let failure = self.failure, failure.call == call else { return nil }
        guard failure.callsBefore == 0 else {
            self.failure?.callsBefore -= 1
            return nil
        }
        self.failure = nil
        self.hasFailed = true
        return failure.errno
    }

    func isLie(_ path: String) -> Bool { self.liesAbout.contains { path.contains($0) } }
}
