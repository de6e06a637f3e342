// DirectWriter.swift - writes to a socket without NIO's queue, while the kernel takes all.
//
// Why       an SMTP reply is a few bytes, and queueing it costs a sixth as much as sending it.
// Order     once a byte has gone through the pipeline, all later ones do, so none overtakes it.
// Threads   confined to the channel's loop.

import Glibc
package import NIOCore

package struct DirectWriter {
    /// Valid while the channel is active: both close in the same call. Nil: use the pipeline.
    private var descriptor: Int32?

    /// - Parameter descriptor: of a channel that has no write queued; else nil.
    package init(_ descriptor: Int32?) { self.descriptor = descriptor }

    var isOpen: Bool { self.descriptor != nil }

    /// Call before adding TLS, and before a write through the pipeline that others may follow.
    package mutating func end() { self.descriptor = nil }

    /// - Returns: what the caller must write through the pipeline, which also reports any error.
    package mutating func write(_ bytes: ByteBuffer, to channel: any Channel) -> ByteBuffer? {
        self.write(bytes, to: channel, flags: MSG_NOSIGNAL)
    }

    /// Like `write`, for the last bytes before a close. They leave in one segment with the FIN.
    package mutating func writeLast(_ bytes: ByteBuffer, to channel: any Channel) -> ByteBuffer? {
        let rest = self.write(bytes, to: channel, flags: MSG_NOSIGNAL | MSG_MORE)
        // Not left to the close: with unread input, that would discard the bytes.
        if let descriptor, rest == nil { shutdown(descriptor, Int32(SHUT_WR)) }
        self.end()
        return rest
    }

    private mutating func write(
        _ bytes: ByteBuffer, to channel: any Channel, flags: Int
    ) -> ByteBuffer? {
        guard self.isOpen else { return bytes }
        let sent = bytes.withUnsafeReadableBytes { self.send($0, to: channel, flags: flags) }
        if sent == bytes.readableBytes { return nil }
        var rest = bytes
        rest.moveReaderIndex(forwardBy: sent)
        return rest
    }

    /// - Returns: how many bytes the kernel took. Unless it took all, this writer ends.
    mutating func send(
        _ bytes: UnsafeRawBufferPointer, to channel: any Channel, flags: Int = MSG_NOSIGNAL
    ) -> Int {
        guard let descriptor, channel.isActive else { return 0 }
        let sent = Glibc.send(descriptor, bytes.baseAddress, bytes.count, Int32(flags))
        if sent != bytes.count { self.end() }
        return max(0, sent)
    }
}
