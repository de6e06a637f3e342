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

    @Test func `a journal of mixed sizes is read back, also a batch larger than its segment`()
        throws
    {
        var options = smallOptions()
        options.segmentRange = 4096...options.segmentBytes
        let rig = try Rig(options: options)
        let pool = rig.storage.core.pool
        #expect(pool.reserveBytes <= options.reserveBytes / 4)
        let sizes = [20_000] + Array(repeating: 3000, count: 40)
        for (index, size) in sizes.enumerated() {
            #expect(rig.durable(rig.entry(index + 1, [UInt8](repeating: 1, count: size))))
        }
        #expect(rig.told.until { _ in pool.reserveBytes > smallOptions().reserveBytes / 4 })
        rig.close()
        let next = try Rig(rig.directory, options: options)
        #expect(next.recovery.log.entries.map(\.data.count) == sizes)
        #expect(next.recovery.damage.isEmpty)
    }
}
