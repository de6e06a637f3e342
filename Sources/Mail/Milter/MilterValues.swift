// MilterValues.swift - what a filter is told, what it answers, and how it can fail.
//
// Standard  the protocol of sendmail's libmilter, versions 2 to 6 (libmilter/mfdef.h).

package import Primitives
package import SMTP

package import struct NIOCore.ByteBuffer

package enum MilterLimit {
    /// Bytes of one packet from a filter. libmilter sends at most 64 KiB, or 1 MiB if built so.
    package static let packetBytes = 1 << 20
    /// Bytes of body in one packet to a filter; libmilter closes the connection above 65,535.
    package static let chunkBytes = 65_535
    /// Bytes of a field that a filter is shown, for the same reason.
    package static let fieldBytes = 60_000
    /// Bytes and fields of a header as it arrives.
    package static let headerBytes = 512 << 10
    package static let fields = 10_000
    /// Bytes of a header after changes. It must fit the head of a stored body, 1 MiB.
    package static let changedHeaderBytes = 960 << 10
    /// Changes by one filter to one message, without the pieces of a new body.
    package static let changes = 30_000
    /// Recipients after changes: the highest value of `relay.max_recipients`.
    package static let recipients = 5000
}

/// One step of an SMTP session. Addresses have no angle brackets.
package enum MilterEvent: Equatable, Sendable {
    /// `name` is nil if the address has no verified name; `address` if it is not known.
    case connect(name: String?, address: IPAddress?, port: UInt16)
    case hello(String)
    case sender(String, parameters: [String])
    /// With `refusal`, the relay itself has refused the recipient. Few filters ask for those.
    case recipient(String, parameters: [String], refusal: String? = nil)
    case data
    case unknown(command: String)
    case field(HeaderField)
    case endOfHeader
    case body(ByteBuffer)
    case endOfMessage

    package var stage: MilterStage {
        switch self {
        case .connect: .connect
        case .hello: .hello
        case .sender: .sender
        case .recipient: .recipient
        case .data: .data
        case .unknown: .unknown
        case .field: .field
        case .endOfHeader: .endOfHeader
        case .body: .body
        case .endOfMessage: .endOfMessage
        }
    }
}

/// A filter's answer to one event.
package enum MilterVerdict: Equatable, Sendable {
    case proceed
    /// The filter wants to see no more of this message, or of this connection.
    case accept
    case discard
    case refuse(Reply)

    package static let rejected = Reply(550, EnhancedCode(5, 7, 1), "Rejected by a filter")
    package static let deferred = Reply(
        451, EnhancedCode(4, 7, 1), "Service unavailable, try again later")
    static let closing = Reply(421, EnhancedCode(4, 7, 0), "Closing the connection")
}

/// What a filter asks for at the end of a message.
package enum MilterChange: Equatable, Sendable {
    case addField(HeaderField)
    /// `position` counts from 0 and includes our own Received.
    case insertField(HeaderField, position: Int)
    /// `number` counts the fields of that name from 1, without our own Received.
    case replaceField(HeaderField, number: Int)
    case deleteField(name: String, number: Int)
    case sender(MailCommand)
    case addRecipient(Recipient)
    case deleteRecipient(String)
    /// The next piece of a new body.
    case body(ByteBuffer)
    case quarantine(reason: String)
}

/// Why a filter's answers cannot be used.
package enum MilterFault: Error, Equatable, Sendable {
    case packetSize(UInt32)
    case version(UInt32)
    /// The packets' command bytes.
    case outOfTurn(UInt8)
    case malformed(UInt8)
    case tooManyChanges
    case headerTooLarge
    case tooManyRecipients

    /// For the operator.
    package var text: String {
        switch self {
        // The letters "HTTP", read as a length.
        case .packetSize(0x4854_5450): "it speaks HTTP; rspamd's milter is at port 11332"
        case .packetSize(let bytes):
            "it announced a packet of \(bytes) bytes; is this the port of a milter?"
        case .version(let version): "it speaks protocol version \(version), not 2 to 6"
        case .outOfTurn(let code): "it sent \(Self.name(code)) out of turn"
        case .malformed(let code): "it sent a malformed \(Self.name(code))"
        case .tooManyChanges: "it asked for more than \(MilterLimit.changes) changes"
        case .headerTooLarge: "it grew the header beyond \(MilterLimit.changedHeaderBytes) bytes"
        case .tooManyRecipients: "it asked for more than \(MilterLimit.recipients) recipients"
        }
    }

    private static func name(_ code: UInt8) -> String {
        (0x21...0x7E).contains(code) ? "packet '\(Unicode.Scalar(code))'" : "packet \(code)"
    }
}
