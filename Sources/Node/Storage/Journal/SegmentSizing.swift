// SegmentSizing.swift - how large journal segments should be, and with them spares and reserve.
//
// The journal is a series of files, called segments. A busy node needs large segments, but the
// spare files and the disk reserve grow with them, which would waste a quiet node's disk. So the
// size follows the load, between 2 MiB and 64 MiB:
// - A segment that fills within a minute makes the next ones four times as large. A segment that
//   lasts over an hour halves them.
// - A segment is at least as large as the checkpoint, which may be rewritten to free the segment.
// - Neither rule raises the size above a 64th of the volume, or above the caller's memory limit.
//
// For example, a burst of mail takes a new node from 2 MiB through 8 and 32 to 64 MiB. On a volume
// of 1 GiB, the growth stops at 16 MiB.
//
// See       SegmentPool (follows it as space allows); Docs/Internals/Storage.md#disk-space.

struct SegmentSizing {
    /// Segments grow if one fills sooner, and shrink if it lasts longer.
    private static let lifetime = Duration.seconds(60)...Duration.seconds(3600)
    /// A segment that fills too soon makes the next segments this many times as large.
    private static let growthFactor: Int = 4

    let range: ClosedRange<Int>
    /// To free a segment, a checkpoint may have to rewrite this much.
    var checkpointBytes = 0
    private var forLoad: Int

    init(_ options: StorageOptions) {
        self.range = options.segmentRange ?? options.segmentBytes...options.segmentBytes
        self.forLoad = self.range.lowerBound
    }

    var wantedBytes: Int {
        var bytes = self.forLoad
        while bytes < self.checkpointBytes { bytes *= 2 }
        return min(bytes, self.range.upperBound)
    }

    mutating func filled(_ bytes: Int, in time: Duration) {
        if time < Self.lifetime.lowerBound, bytes >= self.forLoad {
            self.forLoad = min(self.range.upperBound, Self.growthFactor * self.forLoad)
        } else if time > Self.lifetime.upperBound {
            self.forLoad = max(self.range.lowerBound, self.forLoad / 2)
        }
    }
}

extension StorageOptions {
    package static let segmentBytesLeast = 2 << 20
    /// Segments grow only while this many of them would fit on the volume.
    private static let segmentsPerVolume: Int = 64
    /// On a small volume, the low-water mark starts at this many segments of the largest size.
    private static let lowWaterSegments: Int = 8
    /// Up to its limit, the reserve has at least this many times the size of the checkpoint.
    private static let reserveCheckpoints: Int = 3

    /// Returns the options that a production node uses.
    ///
    /// - Parameter most: the largest segment. A start reads a whole one into memory.
    package static func growing(upTo most: Int = StorageOptions().segmentBytes) -> StorageOptions {
        var options = StorageOptions()
        options.segmentRange =
            Self.segmentBytesLeast...max(Self.segmentBytesLeast, (most >> 20) << 20)
        return options
    }

    /// With a short queue, journal, reserve and mark take at most a third of a small volume.
    func fitted(toVolume bytes: Int) -> StorageOptions {
        guard let range = self.segmentRange else { return self }
        let most = max(range.lowerBound, ((bytes / Self.segmentsPerVolume) >> 20) << 20)
        var options = self
        options.segmentRange = range.lowerBound...min(range.upperBound, most)
        options.bodyFileBytes = min(self.bodyFileBytes, most)
        options.lowWaterBytes = min(self.lowWaterBytes, Self.lowWaterSegments * most)
        return options
    }

    /// On a small volume, the mark rises with the checkpoint, so that a snapshot has room.
    func lowWaterBytes(checkpoint bytes: Int) -> Int {
        guard self.segmentRange != nil, self.lowWaterBytes > 0 else { return self.lowWaterBytes }
        return min(StorageOptions().lowWaterBytes, self.lowWaterBytes + 2 * bytes)
    }

    /// If all mail is deferred, a checkpoint's rows may double, and SQLite keeps the old pages
    /// until the commit.
    func reserveBytes(forSegments bytes: Int, checkpoint: Int = 0) -> Int {
        let forJournal = self.reserveBytes * bytes / self.segmentBytes
        return min(self.reserveBytes, max(forJournal, Self.reserveCheckpoints * checkpoint))
    }
}
