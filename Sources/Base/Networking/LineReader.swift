// LineReader.swift - reads one line of limited length from a channel.

package import NIOCore

package final class LineReader: ChannelInboundHandler {
    package typealias InboundIn = ByteBuffer
    package enum Failure: Error { case tooLong, closed }

    private let bytesMax: Int
    private var bytes: [UInt8] = []
    private var promise: EventLoopPromise<[UInt8]>?

    /// - Parameter line: gets the bytes before the first LF. Later input is dropped.
    package init(bytesMax: Int, line: EventLoopPromise<[UInt8]>) {
        self.bytesMax = bytesMax
        self.promise = line
    }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard self.promise != nil else { return }
        let input = Self.unwrapInboundIn(data).readableBytesView
        let part = input.prefix { $0 != UInt8(ascii: "\n") }
        guard self.bytes.count + part.count <= self.bytesMax else {
            return self.finish(.failure(Failure.tooLong))
        }
        self.bytes += part
        if part.count < input.count { self.finish(.success(self.bytes)) }
    }

    package func channelReadComplete(context: ChannelHandlerContext) {
        if self.promise != nil { context.read() }
    }

    package func errorCaught(context: ChannelHandlerContext, error: any Error) {
        self.finish(.failure(error))
    }

    package func channelInactive(context: ChannelHandlerContext) {
        self.finish(.failure(Failure.closed))
    }

    private func finish(_ result: Result<[UInt8], any Error>) {
        self.promise.take()?.completeWith(result)
    }
}
