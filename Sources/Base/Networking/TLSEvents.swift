// TLSEvents.swift - what TLSHandler tells the handler above it, and what it is told.

package import OpenSSL
package import Primitives

/// Inbound user events.
package enum TLSEvent: Equatable, Sendable {
    /// The handshake has finished; comes before any plaintext. Writes were held until now.
    case established(TLSInfo)
    /// The peer's close_notify: all that it sent has arrived. Unless the channel allows
    /// half-closure it is closed after this.
    case peerClosed
    /// The connection ended without close_notify: what came may be cut off.
    case truncated
}

/// Why TLS ended a channel; comes by `errorCaught`, once, before the channel closes.
package enum TLSFailure: Error, Equatable, Sendable {
    case handshake(OpenSSLError)
    case handshakeTimedOut
    /// The peer went away in the middle of the handshake.
    case handshakeCutOff
    /// The client has gone before its first byte, as a health check does.
    case notBegun
    /// The client started a TLS handshake on a plaintext or STARTTLS listener.
    case unexpected
    /// A record that cannot be read, after the handshake.
    case broken(OpenSSLError)

    /// For metrics.
    package var label: StaticLabel {
        switch self {
        case .handshake(let error): error.label
        case .handshakeTimedOut: "tls_handshake_timeout"
        case .handshakeCutOff, .notBegun: "tls_handshake_cut_off"
        case .unexpected: "tls_unexpected"
        case .broken(let error): error.label
        }
    }

    /// For logs and the queue's last reply, in one line.
    package var detail: String {
        switch self {
        case .handshake(let error): error.detail
        case .handshakeTimedOut: "TLS handshake timed out"
        case .handshakeCutOff, .notBegun: "connection lost during the TLS handshake"
        case .unexpected: "the client begins with TLS, this listener in plain text"
        case .broken(let error): error.detail
        }
    }
}

/// Outbound user event: the channel is about to be reset; no close_notify, no waiting.
struct TLSAbandon: Sendable {}
