// Handlers.swift - what the demo's network handlers have in common.

import NIOCore

/// A handler that closes its connection after any error.
protocol ClosingHandler: ChannelInboundHandler {}

extension ClosingHandler {
    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        context.close(promise: nil)
    }
}

extension Channel {
    /// Adds a handler. Call this on the channel's event loop.
    func add(_ handler: some ChannelHandler) -> EventLoopFuture<Void> {
        self.eventLoop.makeCompletedFuture { try self.pipeline.syncOperations.addHandler(handler) }
    }
}
