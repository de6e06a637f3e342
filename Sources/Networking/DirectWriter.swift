// DirectWriter.swift - writes to a plain socket without NIO's queue, while the kernel takes all.
//
// Why       an SMTP reply is a few bytes, and queueing it costs a sixth as much as sending it.
// Order     once a byte has gone through the pipeline, all later ones do, so none overtakes it.
// Threads   confined to the channel's loop.

import Glibc
package import NIOCore

package struct DirectWriter {
    /// Valid while the channel is active: both close in the same call. Nil: use the pipeline.
    private var descriptor: Int32?

    /// - Parameter descriptor: of a channel without TLS that has written nothing; else nil.
    package init(_ descriptor: Int32?) { self.descriptor = descriptor }

    /// Call before adding TLS, and before a write through the pipeline that others may follow.
    package mutating func end() { self.descriptor = nil }

    /// - Returns: what the caller must write through the pipeline, which also reports any error.
    package mutating func write(_ bytes: ByteBuffer, to channel: any Channel) -> ByteBuffer? {
        guard let descriptor, channel.isActive else { return bytes }
        let sent = bytes.withUnsafeReadableBytes {
            send(descriptor, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL))
        }
        if sent == bytes.readableBytes { return nil }
        self.end()
        var rest = bytes
        rest.moveReaderIndex(forwardBy: max(0, sent))
        return rest
    }
}
