// Dialer.swift - a connection to one address.

import Glibc
package import NIOCore
import NIOPosix
package import Primitives

/// Why there is no connection.
package struct DialFailure: Error, Hashable, Sendable {
    package enum Kind: Hashable, Sendable {
        case refused, timedOut, unreachable, reset
        /// A local error, e.g. no free descriptors or a missing source address.
        case local
    }
    package var kind: Kind
    /// For the log and the queue's last reply, in one line: "Connection refused".
    package var detail: String

    package init(_ kind: Kind, _ detail: String) {
        self.kind = kind
        self.detail = detail
    }

    /// For metrics.
    package var label: StaticLabel {
        switch self.kind {
        case .refused: "connect_refused"
        case .timedOut: "connect_timeout"
        case .unreachable: "connect_unreachable"
        case .reset: "connect_reset"
        case .local: "connect_local"
        }
    }

    /// Classifies a NIO connect error.
    package init(_ error: any Error) {
        if let known = error as? DialFailure {
            self = known
            return
        }
        if let error = error as? ChannelError, case .connectTimeout = error {
            self.init(.timedOut, "Connection timed out")
            return
        }
        guard let error = error as? IOError else {
            self.init(.local, plainText(of: error))
            return
        }
        let text = strerror(error.errnoCode).map { String(cString: $0) }
        let detail = text ?? "error \(error.errnoCode)"
        switch error.errnoCode {
        case ECONNREFUSED: self.init(.refused, detail)
        case ETIMEDOUT: self.init(.timedOut, detail)
        case ENETUNREACH, EHOSTUNREACH, ENETDOWN, EHOSTDOWN, EACCES, EPERM:
            self.init(.unreachable, detail)
        case ECONNRESET, ECONNABORTED, EPIPE: self.init(.reset, detail)
        case _: self.init(.local, detail)
        }
    }
}

/// Adds the handlers of a new connection.
package typealias ChannelSetup = @Sendable (any Channel) throws -> Void

package enum Dialer {
    /// Connects to `address`.
    ///
    /// - Parameters:
    ///   - source: the local address to use; of the same family. Nil: the system chooses.
    ///   - timeout: for connecting only (RFC 5321 §4.5.3.2 specifies none; keep it short).
    ///   - initializer: adds the handlers, on `loop`, before the connection is attempted; if it
    ///     throws, no connection is made.
    /// - Returns: the active channel; fails with `DialFailure`.
    package static func connect(
        to address: IPAddress, port: Int, from source: IPAddress? = nil, timeout: Duration,
        on loop: any EventLoop, initializer: @escaping ChannelSetup
    ) -> EventLoopFuture<any Channel> {
        if let sockets = Sockets.simulated {
            return sockets.connect(
                to: address, port: port, from: source, timeout: timeout, loop: loop,
                initializer: initializer)
        }
        var bootstrap = self.bootstrap(timeout, loop, initializer)
        if let source {
            // The port is then chosen with the host, so that other hosts can use the same port.
            let late = NIOBSDSocket.Option(rawValue: IP_BIND_ADDRESS_NO_PORT)
            bootstrap = bootstrap.channelOption(ChannelOptions.ipOption(late), value: 1)
                .bind(to: source.socketAddress(port: 0))
        }
        return bootstrap.connect(to: address.socketAddress(port: port))
            .flatMapErrorThrowing { error in throw DialFailure(error) }
    }

    /// Connects to a host that is named as the operator wrote it: an address, or a name that the
    /// system's own resolver knows (hosts file, container network); never for mail.
    package static func connect(
        toHost host: String, port: Int, timeout: Duration, on loop: any EventLoop,
        initializer: @escaping ChannelSetup
    ) -> EventLoopFuture<any Channel> {
        if let address = IPAddress(host) {
            return self.connect(
                to: address, port: port, timeout: timeout, on: loop, initializer: initializer)
        }
        return self.bootstrap(timeout, loop, initializer).connect(host: host, port: port)
            .flatMapErrorThrowing { error in throw DialFailure(error) }
    }

    /// Connects to a Unix socket.
    package static func connect(
        toPath path: String, timeout: Duration, on loop: any EventLoop,
        initializer: @escaping ChannelSetup = { _ in }
    ) -> EventLoopFuture<any Channel> {
        ClientBootstrap(group: loop).connectTimeout(.nanoseconds(timeout.inNanoseconds))
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try initializer(channel) }
            }
            .connect(unixDomainSocketPath: path)
            .flatMapErrorThrowing { error in throw DialFailure(error) }
    }

    private static func bootstrap(
        _ timeout: Duration, _ loop: any EventLoop,
        _ initializer: @escaping ChannelSetup
    ) -> ClientBootstrap {
        ClientBootstrap(group: loop)
            .connectTimeout(.nanoseconds(timeout.inNanoseconds))
            .channelOption(ChannelOptions.tcpOption(.tcp_nodelay), value: 1)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.keepReadsLarge()
                    try initializer(channel)
                }
            }
    }
}
