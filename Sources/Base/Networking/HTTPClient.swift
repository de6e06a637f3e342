// HTTPClient.swift - one HTTP/1.1 request on its own connection, bounded in time and size.
//
// Takes     requests of MTA-STS, of webhooks, of routes, and of commands to a node.
// Never     follows a redirect, or caches.
// Standard  RFC 9112 §9.8 (a body without a length is complete only with close_notify).

package import NIOCore
import NIOHTTP1
package import OpenSSL
import Primitives

package struct HTTPClient: Sendable {
    /// For each address.
    private static let connectTime = Duration.seconds(5)

    package enum Timeout: Sendable {
        /// For the whole request.
        case total(Duration)
        /// For each pause in the answer, which may then be as long as it likes.
        case silence(Duration)
    }

    /// Makes the TLS of one connection.
    package typealias Security = @Sendable () throws -> TLSConnection
    /// It may block its event loop, which then reads no more.
    package typealias Sink = @Sendable ([UInt8]) throws -> Void

    /// A body that is made while it is sent.
    package struct Upload: Sendable {
        /// Returns when the socket has taken the bytes.
        package typealias Write = @Sendable ([UInt8]) async throws -> Void

        package let byteCount: Int
        let produce: @Sendable (Write) async throws -> Void

        /// - Parameter produce: is called at most once. An error of its own withdraws the request.
        package init(byteCount: Int, produce: @escaping @Sendable (Write) async throws -> Void) {
            self.byteCount = byteCount
            self.produce = produce
        }
    }

    package struct Request: Sendable {
        package var method: String
        /// The path and the query.
        package var target: String
        package var headers: [(String, String)] = []
        package var body: [UInt8] = []
        /// Replaces `body`. Use it only without `bytesMax`.
        package var upload: Upload?
        /// The size limit of the answer's body. Nil: only the header is read.
        package var bytesMax: Int?
        /// The header is the answer. Of the body, only what comes soon and fits is kept.
        package var wantsOnlyStart = false
        /// Gets the body of a 200 instead, as it arrives and without a limit.
        package var sink: Sink?
        /// If set, `sink` gets only a body of this media type.
        package var sinkType: String?
        /// Polled during the request. Once it is true, the client closes its sending side, which
        /// asks the server to stop, and goes on reading the answer.
        package var wantsStop: (@Sendable () -> Bool)?

        package init(_ method: String, _ target: String, bytesMax: Int?) {
            self.method = method
            self.target = target
            self.bytesMax = bytesMax
        }
    }

    package struct Response: Sendable {
        package var status: Int
        /// In lower case, without parameters.
        package var mediaType: String
        package var body: [UInt8]
        package var retryAfter: String?
        /// The field `Posthouse-Version`, in which a node names its release.
        package var release: String?
        package var location: String?
        /// The field `Posthouse-Next`, with the cursor for the next page of a table.
        package var next: String?
        /// The field in which an ACME server sends the nonce for the next request.
        package var replayNonce: String?

        package init(status: Int, mediaType: String, body: [UInt8] = [], retryAfter: String? = nil)
        {
            (self.status, self.mediaType) = (status, mediaType)
            (self.body, self.retryAfter) = (body, retryAfter)
        }
    }

    private let host: String
    private let port: Int
    private let timeout: Timeout
    private let security: Security?

    /// - Parameter security: nil: plain HTTP.
    package init(host: String, port: Int, timeout: Timeout, security: Security?) {
        self.host = host
        self.port = port
        self.timeout = timeout
        self.security = security
    }

    /// For other people's servers: the certificate must name `host`, and not only as its subject.
    package init(
        host: String, port: Int, time: Duration, tls: TLSClientContext?, minimum: TLSVersion? = nil
    ) {
        let security = tls.map { tls -> Security in
            {
                let connection = try tls.makeConnection(serverName: host)
                connection.ignoreCommonName()
                if let minimum { try connection.set(minimum: minimum) }
                return connection
            }
        }
        self.init(host: host, port: port, timeout: .total(time), security: security)
    }

    package func send(
        _ request: Request, resolver: Resolver, isAbsolute: Bool = false, isForeign: Bool = false,
        on loop: any EventLoop
    ) async throws(HTTPFailure) -> Response {
        let paths = try await resolver.webPaths(
            to: self.host, isSecure: self.security != nil, isAbsolute: isAbsolute,
            isForeign: isForeign, on: loop)
        return try await self.send(request, by: paths, on: loop)
    }

    /// Tries the paths in order until one gives a response, or the task is cancelled.
    package func send(
        _ request: Request, by paths: [WebPath], on loop: any EventLoop
    ) async throws(HTTPFailure) -> Response {
        let began = SystemClock.bootTime()
        var failure = HTTPFailure("it has no address")
        var connectTime = Self.connectTime
        // A silent address must leave time for the next, which may be of the other family.
        if case .total(let time) = self.timeout, paths.count > 1 {
            connectTime = min(connectTime, time / 2)
        }
        for path in paths {
            let spent = SystemClock.bootTime() - began
            if case .total(let time) = self.timeout, spent >= time { break }
            if Task.isCancelled { break }
            let response = self.exchange(request, spent: spent, on: loop) { initializer in
                path.connect(
                    port: self.port, timeout: connectTime, on: loop, initializer: initializer)
            }
            do {
                return try await withTaskCancellationHandler {
                    try await response.futureResult.get()
                } onCancel: {
                    response.fail(HTTPFailure("cancelled"))
                }
            } catch {
                failure = error as? HTTPFailure ?? HTTPFailure(plainText(of: error))
            }
            if failure.kind == .withdrawn || failure.followsUpload { break }
        }
        if failure.kind == .unreachable || failure.kind == .timedOut { paths.first?.forget() }
        throw failure
    }

    /// Reaches one of the cluster's nodes, by the system's resolver and never through a proxy.
    ///
    /// - Returns: fails with an `HTTPFailure`, or with the error of the request's sink.
    package func send(_ request: Request, on loop: any EventLoop) -> EventLoopFuture<Response> {
        self.exchange(request, spent: .zero, on: loop) { initializer in
            Dialer.connect(
                toHost: self.host, port: self.port, timeout: Self.connectTime, on: loop,
                initializer: initializer)
        }.futureResult
    }

    /// The same through a Unix socket.
    package func send(
        _ request: Request, toPath path: String, on loop: any EventLoop
    ) -> EventLoopFuture<Response> {
        self.exchange(request, spent: .zero, on: loop) { initializer in
            Dialer.connect(
                toPath: path, timeout: Self.connectTime, on: loop, initializer: initializer)
        }.futureResult
    }

    /// Only the first completion of the promise counts, and it ends the connection.
    private func exchange(
        _ request: Request, spent: Duration, on loop: any EventLoop,
        connect: (@escaping ChannelSetup) -> EventLoopFuture<any Channel>
    ) -> EventLoopPromise<Response> {
        let response = loop.makePromise(of: Response.self)
        let time: Duration
        switch self.timeout {
        case .silence(let pause): time = pause
        case .total(let total):
            time = total
            let timer = loop.scheduleTask(in: .nanoseconds((total - spent).inNanoseconds)) {
                var failure = HTTPFailure.timedOut(after: total)
                failure.followsUpload = request.upload != nil
                response.fail(failure)
            }
            response.futureResult.whenComplete { _ in timer.cancel() }
        }
        connect { channel in
            let pipeline = channel.pipeline.syncOperations
            if let security = self.security {
                try pipeline.addHandler(TLSHandler(try security(), handshakeTimeout: time))
            }
            if case .silence = self.timeout {
                try pipeline.addHandler(
                    IdleStateHandler(readTimeout: .nanoseconds(time.inNanoseconds)))
            }
            if request.sink == nil {
                try pipeline.addHandler(InputLimit(bodyBytes: request.bytesMax ?? 0))
            }
            try pipeline.addHandler(AcknowledgingHandler { true })
            try pipeline.addHTTPClientHandlers()
            try pipeline.addHandler(
                HTTPExchange(
                    self.head(of: request), request, isSecure: self.security != nil, time: time,
                    response))
            response.futureResult.whenComplete { _ in channel.close(promise: nil) }
        }.whenFailure { response.fail(HTTPFailure(DialFailure($0).detail, kind: .unreachable)) }
        return response
    }

    private func head(of request: Request) -> HTTPRequestHead {
        let name = self.host.contains(":") ? "[\(self.host)]" : self.host
        let host = name + (self.port == (self.security == nil ? 80 : 443) ? "" : ":\(self.port)")
        var head = HTTPRequestHead(
            version: .http1_1, method: HTTPMethod(rawValue: request.method),
            uri: Self.escaped(request.target),
            headers: ["Host": host, "User-Agent": "Posthouse", "Connection": "close"])
        head.headers.add(contentsOf: request.headers)
        if head.method != .GET {
            let byteCount = request.upload?.byteCount ?? request.body.count
            head.headers.add(name: "Content-Length", value: "\(byteCount)")
        }
        return head
    }

    /// URLs that people copy have such characters, but a request may not (RFC 3986 §2).
    private static func escaped(_ target: String) -> String {
        target.unicodeScalars.map { scalar in
            "\"<>\\^`{|}".unicodeScalars.contains(scalar)
                ? "%" + String(scalar.value, radix: 16, uppercase: true) : String(scalar)
        }.joined()
    }
}

/// Why a request has no usable answer.
package struct HTTPFailure: Error, Equatable, Sendable {
    package enum Kind: Equatable, Sendable {
        case unreachable, timedOut, tooLarge, notHTTP
        case tls(OpenSSLError)
        /// Before the first byte of an answer.
        case closed
        case cutShort
        /// `Request.wantsStop` was true before anything had been sent, or an upload gave up.
        case withdrawn
        case other
    }

    package let reason: String
    package let kind: Kind
    /// An upload has begun, so no other address may be tried.
    var followsUpload = false

    package init(_ reason: String, kind: Kind = .other) {
        self.reason = reason
        self.kind = kind
    }

    static func timedOut(after time: Duration) -> Self {
        Self("no complete answer in \(time.inMilliseconds / 1000) s", kind: .timedOut)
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
            return context.fireErrorCaught(
                HTTPFailure("the answer's header is too long", kind: .tooLarge))
        }
        self.bytesLeft -= Self.unwrapInboundIn(data).readableBytes
        context.fireChannelRead(data)
    }
}
