// ServerCapabilities.swift - what a listener offers: its greeting and its ESMTP extensions.
//
// A new extension   1 Add its EHLO keyword here. 2 Parse its parameters in Parameters, which names
//                   the next steps. A new verb goes in Grammar/Command, CommandParser and
//                   ServerCommands.

package import struct NIOCore.ByteBuffer

/// How sessions of one listener behave; one immutable value for all of them.
///
/// A class, so that a session holds one reference instead of a copy of each string.
package final class ServerOptions: Sendable {
    package let hostname: String
    /// The whole greeting with its line end.
    package let banner: ByteBuffer
    /// The lines of EHLO's answer that are always there, and those without TLS.
    private let basic: [String]
    private let plain: [String]
    /// The usual whole answers to EHLO, without and with TLS.
    private let helloPlain: ByteBuffer
    private let helloTLS: ByteBuffer
    package let helo: ByteBuffer
    package let limits: ServerLimits
    /// STARTTLS is offered.
    package let offersTLS: Bool
    /// AUTH is offered, under TLS only.
    package let offersAuth: Bool
    /// MAIL needs AUTH, unless the session is trusted (RFC 6409 §4.3).
    package let requiresAuth: Bool

    package init(
        hostname: String, limits: ServerLimits, offersTLS: Bool, offersAuth: Bool,
        requiresAuth: Bool
    ) {
        self.hostname = hostname
        self.limits = limits
        self.offersTLS = offersTLS
        self.offersAuth = offersAuth
        self.requiresAuth = requiresAuth
        self.banner = ByteBuffer(string: "220 \(hostname) ESMTP Posthouse\r\n")
        self.helo = ByteBuffer(string: "250 \(hostname)\r\n")
        let basic = [
            hostname, "PIPELINING", "SIZE \(limits.messageBytes)", "8BITMIME", "SMTPUTF8",
            "CHUNKING", "DSN", "ENHANCEDSTATUSCODES",
        ]
        self.plain = basic + (offersTLS ? ["STARTTLS"] : [])
        self.basic = basic
        self.helloPlain = Self.lines(self.plain + ["HELP"])
        self.helloTLS = Self.lines(basic + (offersAuth ? Self.auth(.passwords) : []) + ["HELP"])
    }

    /// The whole answer to EHLO.
    func hello(hasTLS: Bool, auth: AuthOffer, xclient: Bool) -> ByteBuffer {
        if !xclient && !hasTLS { return self.helloPlain }
        if !xclient && auth == .passwords { return self.helloTLS }
        let usual = hasTLS ? self.basic + (self.offersAuth ? Self.auth(auth) : []) : self.plain
        return Self.lines(usual + (xclient ? [XClient.keyword] : []) + ["HELP"])
    }

    private static func auth(_ offer: AuthOffer) -> [String] {
        offer.mechanisms.isEmpty ? [] : ["AUTH " + offer.mechanisms.joined(separator: " ")]
    }

    private static func lines(_ texts: [String]) -> ByteBuffer {
        var result = ByteBuffer()
        for (index, text) in texts.enumerated() {
            result.writeString(index == texts.count - 1 ? "250 " : "250-")
            result.writeString(text)
            result.writeString("\r\n")
        }
        return result
    }
}
