// Zstandard.swift - single frames of Zstandard (RFC 8878), for bodies, history and settings.

import CZstd

/// Keeps the compressor's working memory between frames. For one thread at a time.
package final class Zstandard {
    /// The fastest level that still codes entropy well.
    private static let level: Int32 = 1
    /// RFC 8878 §3.1.1.
    private static let magic: [UInt8] = [0x28, 0xB5, 0x2F, 0xFD]
    private let context = ZSTD_createCCtx()

    package init() {}

    deinit { ZSTD_freeCCtx(self.context) }

    /// The room that is enough for any content of this size.
    package static func bound(_ contentBytes: Int) -> Int { ZSTD_compressBound(contentBytes) }

    /// Returns the size of the frame; nil if it does not fit.
    package func compress(
        _ content: UnsafeRawBufferPointer, into room: UnsafeMutableRawBufferPointer
    ) -> Int? {
        let count = ZSTD_compressCCtx(
            self.context, room.baseAddress, room.count, content.baseAddress, content.count,
            Self.level)
        return ZSTD_isError(count) == 0 ? count : nil
    }

    /// Returns the size of the content; nil if the frame is damaged or its content does not fit.
    package static func expand(
        _ frame: UnsafeRawBufferPointer, into room: UnsafeMutableRawBufferPointer
    ) -> Int? {
        // The library would also take several frames, and formats from before the standard.
        guard frame.starts(with: Self.magic),
            ZSTD_findFrameCompressedSize(frame.baseAddress, frame.count) == frame.count
        else { return nil }
        let count = ZSTD_decompress(room.baseAddress, room.count, frame.baseAddress, frame.count)
        return ZSTD_isError(count) == 0 ? count : nil
    }
}
