// HTTPSRequest.swift - one HTTPS request on its own connection, bounded in time and size.
//
// Takes     a GET, or a POST. Of a POST's answer only the header is read, and TLS is optional.
// Never     follows a redirect, caches, or resolves a name: the caller brings the addresses.
// Standard  RFC 9112 §9.8 (a body without a length is complete only with close_notify).

package import NIOCore
import NIOHTTP1
package import OpenSSL
package import Primitives

package struct HTTPSResponse: Sendable {
    package var status: Int
    /// In lower case, without parameters.
    package var mediaType: String
    package var body: [UInt8] = []
    package var retryAfter: String?
}

package struct HTTPSFailure: Error, Hashable, Sendable {
    package let reason: String
    package init(_ reason: String) { self.reason = reason }
}

package struct HTTPSRequest: Sendable {
    /// For each address.
    private static let connectTime = Duration.seconds(5)

    let host: String
    let port: Int
    let path: String
    let bodyBytesMax: Int
    /// For the whole request.
    let time: Duration
    var content: (body: [UInt8], headers: [(String, String)])?
    var isSecure = true

    package init(host: String, port: Int, path: String, bodyBytesMax: Int, time: Duration) {
        self.host = host
        self.port = port
        self.path = path
        self.bodyBytesMax = bodyBytesMax
        self.time = time
    }

    package func post(
        _ body: [UInt8], headers: [(String, String)], to addresses: [IPAddress],
        tls: TLSClientContext?, on loop: any EventLoop
    ) async throws(HTTPSFailure) -> HTTPSResponse {
        var request = self
        (request.content, request.isSecure) = ((body, headers), tls != nil)
        return try await request.send(to: addresses, tls: tls, on: loop)
    }

    package func get(
        from addresses: [IPAddress], tls: TLSClientContext, on loop: any EventLoop
    ) async throws(HTTPSFailure) -> HTTPSResponse {
        try await self.send(to: addresses, tls: tls, on: loop)
    }

    /// Tries the addresses in order until one gives a response, or the task is cancelled.
    private func send(
        to addresses: [IPAddress], tls: TLSClientContext?, on loop: any EventLoop
    ) async throws(HTTPSFailure) -> HTTPSResponse {
        let deadline = SystemClock.bootTime() + self.time
        var failure = HTTPSFailure("it has no address")
        for address in addresses {
            let left = deadline - SystemClock.bootTime()
            guard left > .zero, !Task.isCancelled else { break }
            // Only the first completion of a promise counts.
            let response = loop.makePromise(of: HTTPSResponse.self)
            self.exchange(with: address, tls, within: left, loop, response)
            do {
                return try await withTaskCancellationHandler {
                    try await response.futureResult.get()
                } onCancel: {
                    response.fail(HTTPSFailure("cancelled"))
                }
            } catch {
                failure = error as? HTTPSFailure ?? HTTPSFailure(DialFailure(error).detail)
            }
        }
        throw failure
    }

    private func exchange(
        with address: IPAddress, _ tls: TLSClientContext?, within time: Duration,
        _ loop: any EventLoop, _ response: EventLoopPromise<HTTPSResponse>
    ) {
        let timer = loop.scheduleTask(in: .nanoseconds(time.inNanoseconds)) {
            response.fail(
                HTTPSFailure("no complete answer in \(self.time.inMilliseconds / 1000) s"))
        }
        Dialer.connect(to: address, port: self.port, timeout: Self.connectTime, on: loop) {
            channel in
            let pipeline = channel.pipeline.syncOperations
            if let tls {
                let connection = try tls.makeConnection(serverName: self.host)
                connection.ignoreCommonName()
                try pipeline.addHandler(TLSHandler(connection, handshakeTimeout: self.time))
            }
            try pipeline.addHandler(InputLimit(bodyBytes: self.bodyBytesMax))
            try pipeline.addHTTPClientHandlers()
            try pipeline.addHandler(Exchange(self, response))
            response.futureResult.whenComplete { _ in channel.close(promise: nil) }
        }.cascadeFailure(to: response)
        response.futureResult.whenComplete { _ in timer.cancel() }
    }
}

/// Bounds what the HTTP decoder is given, since it collects any number of header fields.
private final class InputLimit: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    /// For header fields and chunk sizes.
    private static let framingBytes = 128 << 10
    private var bytesLeft: Int

    init(bodyBytes: Int) { self.bytesLeft = bodyBytes + Self.framingBytes }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard self.bytesLeft > 0 else {
            return context.fireErrorCaught(HTTPSFailure("the answer's header is too long"))
        }
        self.bytesLeft -= Self.unwrapInboundIn(data).readableBytes
        context.fireChannelRead(data)
    }
}

private final class Exchange: ChannelInboundHandler {
    typealias InboundIn = HTTPClientResponsePart
    typealias OutboundOut = HTTPClientRequestPart

    private let request: HTTPSRequest
    private let promise: EventLoopPromise<HTTPSResponse>
    private var response = HTTPSResponse(status: 0, mediaType: "")

    init(_ request: HTTPSRequest, _ promise: EventLoopPromise<HTTPSResponse>) {
        self.request = request
        self.promise = promise
    }

    func channelActive(context: ChannelHandlerContext) {
        if !self.request.isSecure { self.send(context) }
    }

    private func send(_ context: ChannelHandlerContext) {
        let request = self.request
        let name = request.host.contains(":") ? "[\(request.host)]" : request.host
        let host = name + (request.port == (request.isSecure ? 443 : 80) ? "" : ":\(request.port)")
        var head = HTTPRequestHead(
            version: .http1_1, method: request.content == nil ? .GET : .POST, uri: request.path,
            headers: ["Host": host, "User-Agent": "Posthouse", "Connection": "close"])
        if let (body, headers) = request.content {
            head.headers.add(contentsOf: headers + [("Content-Length", "\(body.count)")])
        }
        context.write(Self.wrapOutboundOut(.head(head)), promise: nil)
        if let body = request.content?.body {
            let part = HTTPClientRequestPart.body(.byteBuffer(ByteBuffer(bytes: body)))
            context.write(Self.wrapOutboundOut(part), promise: nil)
        }
        context.writeAndFlush(Self.wrapOutboundOut(.end(nil)), promise: nil)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        switch event as? TLSEvent {
        case .established: self.send(context)
        case .truncated: self.promise.fail(HTTPSFailure("the answer is cut off"))
        case .peerClosed, nil: break
        }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch Self.unwrapInboundIn(data) {
        case .head(let head):
            let type = head.headers.first(name: "Content-Type") ?? ""
            self.response.status = Int(head.status.code)
            self.response.mediaType = type.prefix { $0 != ";" && !$0.isWhitespace }.lowercased()
            self.response.retryAfter = head.headers.first(name: "Retry-After")
            if self.request.content != nil { self.promise.succeed(self.response) }
        case .body(let bytes):
            let limit = self.request.bodyBytesMax
            guard self.response.body.count + bytes.readableBytes <= limit else {
                return self.promise.fail(HTTPSFailure("the answer is longer than \(limit) bytes"))
            }
            self.response.body += bytes.readableBytesView
        case .end: self.promise.succeed(self.response)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        self.promise.fail((error as? TLSFailure).map { HTTPSFailure($0.detail) } ?? error)
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.promise.fail(HTTPSFailure("the server closed the connection"))
    }
}
