// LingeringClose.swift - discards what a client sends after our last reply.
//
// Why       closing a socket with unread bytes resets the connection, and the client loses the
//           reply (RFC 1122 §4.2.2.13). It would then retry the same message for days.
// Takes     inbound bytes, ahead of SessionHandler in the pipeline.
// Gives     a close once the client is silent. Otherwise SessionHandler's timer closes.

import NIOCore

final class LingeringClose: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    static let silence = TimeAmount.seconds(1)

    /// Inserts this handler before that of `context`. Returns false if the channel is closing.
    static func begins(in context: ChannelHandlerContext) -> Bool {
        do {
            try context.pipeline.syncOperations.addHandler(
                LingeringClose(), position: .before(context.handler))
            return true
        } catch {
            return false
        }
    }

    private var hasRead = false
    private var timer: Scheduled<Void>?

    func handlerAdded(context: ChannelHandlerContext) {
        self.watch(context)
        context.read()
    }

    func handlerRemoved(context: ChannelHandlerContext) { self.timer?.cancel() }

    private func watch(_ context: ChannelHandlerContext) {
        self.hasRead = false
        self.timer = context.eventLoop.assumeIsolated().scheduleTask(in: Self.silence) {
            if self.hasRead { self.watch(context) } else { context.close(promise: nil) }
        }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) { self.hasRead = true }

    func channelReadComplete(context: ChannelHandlerContext) { context.read() }
}
