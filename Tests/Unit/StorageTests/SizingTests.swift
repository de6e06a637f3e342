// SizingTests.swift - segments, reserve and low-water mark follow the load and the volume.

import Raft
import Testing

@testable import Storage

@Suite("Sizes of segments") struct SizingTests {
    @Test func `segments grow with the load and the checkpoint, and shrink slowly`() {
        var sizing = SegmentSizing(.growing())
        let sizes = [600, 1, 1, 1, 1, 600, 4000, 4000].map { (seconds: Int) in
            sizing.filled(sizing.wantedBytes, in: .seconds(seconds))
            return sizing.wantedBytes >> 20
        }
        #expect(sizes == [2, 8, 32, 64, 64, 64, 32, 16])
        sizing.checkpointBytes = 17 << 20
        #expect(sizing.wantedBytes == 32 << 20)
    }

    @Test(arguments: [(256, 4, 52), (4096, 64, 512), (100_000, 64, 512)])
    func `a small volume has small limits`(volume: Int, segment: Int, mark: Int) {
        let options = StorageOptions.growing().fitted(toVolume: volume << 20)
        #expect(options.segmentRange?.upperBound == segment << 20)
        #expect(options.lowWaterBytes(checkpoint: 10 << 20) == mark << 20)
    }

    @Test(arguments: [(1, 16), (30, 90), (1000, 256)])
    func `the reserve follows a checkpoint that outgrows the segments`(file: Int, reserve: Int) {
        let options = StorageOptions.growing(upTo: 4 << 20)
        #expect(options.reserveBytes(forSegments: 4 << 20, checkpoint: file << 20) == reserve << 20)
    }

    @Test func `the reserve takes back what is free when its last borrower is done`() throws {
        let (directory, files) = (TemporaryDirectory(), FaultyFiles())
        defer { withExtendedLifetime(directory) {} }
        let reserve = DiskReserve(directory: directory.path, files: files)
        try reserve.open(atLeast: 2048 << 10)
        for left in [1792, 1536, 1024, 0] {
            #expect(try reserve.release(to: .checkpoint))
            #expect(reserve.bytes == left << 10)
        }
        #expect(try !reserve.release(to: .compaction))
        files.free = 1500 << 10
        try reserve.takeBack(from: .checkpoint)
        #expect(reserve.bytes == 0)
        try reserve.takeBack(from: .compaction)
        #expect(reserve.bytes == 1500 << 10 && reserve.isInUse)
        try reserve.takeBack()
        #expect(reserve.bytes == 2048 << 10 && !reserve.isInUse)
    }

    @Test func `a journal of mixed sizes is read back, also a batch larger than its segment`()
        throws
    {
        var options = smallOptions()
        options.segmentRange = 4096...options.segmentBytes
        // Large enough that a quarter covers the empty checkpoint, as in a real node.
        options.reserveBytes *= 2
        let quarter = options.reserveBytes / 4
        let rig = try Rig(options: options)
        let pool = rig.storage.core.pool
        #expect(pool.reserve.bytes <= quarter)
        let sizes = [20_000] + Array(repeating: 3000, count: 40)
        for (index, size) in sizes.enumerated() {
            #expect(rig.durable(rig.entry(index + 1, [UInt8](repeating: 1, count: size))))
        }
        #expect(rig.told.until { _ in pool.reserve.bytes > quarter })
        rig.close()
        let next = try Rig(rig.directory, options: options)
        #expect(next.recovery.log.entries.map(\.data.count) == sizes)
        #expect(next.recovery.damage.isEmpty)
    }
}
