// HTTPExchange.swift - writes the request of an HTTPClient, and collects the answer.
//
// Gives     the response or the first failure, through the promise.

import NIOCore
import NIOHTTP1
import OpenSSL
import Primitives

final class HTTPExchange: ChannelInboundHandler {
    typealias InboundIn = HTTPClientResponsePart
    typealias OutboundOut = HTTPClientRequestPart

    private static let startTimeout = TimeAmount.milliseconds(200)
    private static let stopPollInterval = Duration.milliseconds(50)

    private let head: HTTPRequestHead
    private let request: HTTPClient.Request
    private let isSecure: Bool
    private let time: Duration
    private let promise: EventLoopPromise<HTTPClient.Response>
    /// Nil until its header has arrived.
    private var response: HTTPClient.Response?
    /// A name may have several addresses, each tried with a channel. Only one becomes active.
    private var isActive = false
    private var hasFailed = false
    private var hasBegunUpload = false
    private var isUploading = false

    init(
        _ head: HTTPRequestHead, _ request: HTTPClient.Request, isSecure: Bool, time: Duration,
        _ promise: EventLoopPromise<HTTPClient.Response>
    ) {
        self.head = head
        self.request = request
        self.isSecure = isSecure
        self.time = time
        self.promise = promise
    }

    func channelActive(context: ChannelHandlerContext) {
        self.isActive = true
        if !self.isSecure { self.send(context) }
    }

    private func send(_ context: ChannelHandlerContext) {
        guard self.request.wantsStop?() != true else {
            return self.fail(HTTPFailure("the request was not sent", kind: .withdrawn))
        }
        context.write(Self.wrapOutboundOut(.head(self.head)), promise: nil)
        if let upload = self.request.upload { return self.send(upload, to: context.channel) }
        if !self.request.body.isEmpty {
            let part = HTTPClientRequestPart.body(.byteBuffer(ByteBuffer(bytes: self.request.body)))
            context.write(Self.wrapOutboundOut(part), promise: nil)
        }
        context.writeAndFlush(Self.wrapOutboundOut(.end(nil)), promise: nil)
        self.watchForStop(context.channel)
    }

    private func send(_ upload: HTTPClient.Upload, to channel: any Channel) {
        self.hasBegunUpload = true
        self.isUploading = true
        let sent = channel.eventLoop.makeFutureWithTask {
            try await upload.produce { bytes in
                let part = HTTPClientRequestPart.body(.byteBuffer(ByteBuffer(bytes: bytes)))
                do {
                    try await channel.writeAndFlush(part).get()
                } catch {
                    throw HTTPFailure("the server closed the connection", kind: .closed)
                }
            }
        }
        sent.assumeIsolated().whenComplete { result in
            self.isUploading = false
            switch result {
            case .success: if let response = self.response { self.promise.succeed(response) }
            case .failure(let failure as HTTPFailure): self.fail(failure)
            case .failure:
                self.promise.fail(HTTPFailure("the request was not completed", kind: .withdrawn))
            }
        }
    }

    /// A server may announce its success first, and read the body afterwards.
    private func succeed(_ response: HTTPClient.Response) {
        if !self.isUploading || response.status / 100 != 2 { self.promise.succeed(response) }
    }

    private func watchForStop(_ channel: any Channel) {
        guard let wantsStop = self.request.wantsStop else { return }
        let poll = channel.eventLoop.every(Self.stopPollInterval) { poll in
            guard wantsStop() else { return }
            poll.cancel()
            channel.close(mode: .output, promise: nil)
        }
        self.promise.futureResult.whenComplete { _ in poll.cancel() }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is IdleStateHandler.IdleStateEvent {
            return self.fail(HTTPFailure.timedOut(after: self.time))
        }
        switch event as? TLSEvent {
        case .established: self.send(context)
        case .truncated: self.fail(self.ended)
        case .peerClosed, nil: break
        }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if self.hasFailed { return }
        switch Self.unwrapInboundIn(data) {
        case .head(let head):
            let type = head.headers.first(name: "Content-Type") ?? ""
            var response = HTTPClient.Response(
                status: Int(head.status.code),
                mediaType: type.prefix { $0 != ";" && !$0.isWhitespace }.lowercased(),
                retryAfter: head.headers.first(name: "Retry-After"))
            response.release = head.headers.first(name: Version.fieldName)
            response.location = head.headers.first(name: "Location")
            response.next = head.headers.first(name: "Posthouse-Next")
            response.replayNonce = head.headers.first(name: "Replay-Nonce")
            self.response = response
            if self.request.bytesMax == nil { self.succeed(response) }
            guard self.request.wantsOnlyStart else { return }
            let timer = context.eventLoop.assumeIsolated().scheduleTask(in: Self.startTimeout) {
                [response] in
                self.promise.succeed(self.response ?? response)
            }
            self.promise.futureResult.whenComplete { _ in timer.cancel() }
        case .body(let bytes): if !self.hasBegunUpload { self.collect(bytes) }
        case .end: if let response { self.succeed(response) }
        }
    }

    private func collect(_ bytes: ByteBuffer) {
        if let sink = self.request.sink, self.response?.status == 200,
            self.request.sinkType == nil || self.request.sinkType == self.response?.mediaType
        {
            do { try sink(Array(buffer: bytes)) } catch { self.fail(error) }
            return
        }
        let limit = self.request.bytesMax ?? 0
        guard (self.response?.body.count ?? 0) + bytes.readableBytes <= limit else {
            let room = limit - (self.response?.body.count ?? 0)
            self.response?.body += bytes.readableBytesView.prefix(room)
            return self.fail(
                HTTPFailure("the answer is longer than \(limit) bytes", kind: .tooLarge))
        }
        self.response?.body += bytes.readableBytesView
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if self.isActive { self.fail(self.failure(for: error)) }
    }

    func channelInactive(context: ChannelHandlerContext) {
        if self.isActive { self.fail(self.ended) }
    }

    private var ended: HTTPFailure {
        self.response == nil
            ? HTTPFailure("the server closed the connection", kind: .closed)
            : HTTPFailure("the answer is cut off", kind: .cutShort)
    }

    private func failure(for error: any Error) -> HTTPFailure {
        switch error {
        case let failure as HTTPFailure: return failure
        case let failure as TLSFailure:
            let kind: HTTPFailure.Kind =
                switch failure {
                case .handshake(let error), .broken(let error): .tls(error)
                case .handshakeTimedOut: .timedOut
                case .handshakeCutOff, .notBegun, .unexpected: .closed
                }
            return HTTPFailure(failure.detail, kind: kind)
        case HTTPParserError.invalidEOFState where self.response != nil,
            is IOError where self.response != nil:
            return self.ended
        case is HTTPParserError: return HTTPFailure("the answer is not HTTP", kind: .notHTTP)
        case _: return HTTPFailure(plainText(of: error))
        }
    }

    private func fail(_ error: any Error) {
        self.hasFailed = true
        if self.request.wantsOnlyStart, let response { return self.promise.succeed(response) }
        guard self.hasBegunUpload else { return self.promise.fail(error) }
        var failure = self.failure(for: error)
        // A server that answers and hangs up does not want the rest, as with a repeated request.
        if let response, failure.kind != .tooLarge { return self.promise.succeed(response) }
        failure.followsUpload = true
        self.promise.fail(failure)
    }
}
