// NormalizedMessage.swift - converts typed or saved text to a message that other hosts accept.
//
// Takes     standard input of `posthouse send` and `sendmail`.
// Gives     the message with CRLF. One that is well-formed is not changed further; letters that are
//           not ASCII get the encoding and the labels that they lack.
// See       the node adds From, Date and Message-ID, and repairs long lines.

package import CommandIO
import NIOCore
import Primitives
import SMTP

package struct NormalizedMessage {
    /// Bytes of a message that are read, at most; the node's own limit is often lower.
    package static let bytesMax = 1 << 30

    /// With CRLF.
    package private(set) var bytes: [UInt8]
    /// A warning if the message may display incorrectly.
    package private(set) var doubt: String?

    /// - Parameter addresses: of the envelope. If a local part is not ASCII, the message goes by
    ///   SMTPUTF8, so that its header may be in UTF-8 as well (RFC 6532).
    package init(_ input: [UInt8], addresses: [String]) throws(CommandFailure) {
        self.bytes = try Self.normalized(input)
        guard !addresses.contains(where: { Path.address($0)?.isUTF8 == true }),
            self.bytes.contains(where: { $0 == 0 || $0 > 0x7F })
        else { return }
        let (message, repairs) = MessageRepair.whole(
            [ByteBuffer(bytes: self.bytes)], for: .labelled)
        guard repairs.done.contains(.bytes) else { return }
        do {
            _ = try SavedText.read(self.bytes)
        } catch {
            // It is better to send a program's mail with a few wrong characters than to refuse it.
            self.doubt =
                "line \(error.line) of the message: \(error.what): letters may be shown wrong"
        }
        self.bytes = Array(message.readableBytesView)
    }

    /// The input with CRLF, not in UTF-16, and with nothing in front of its header.
    static func normalized(_ input: [UInt8]) throws(CommandFailure) -> [UInt8] {
        var input = input
        let hasOnlyCR = input.contains(13) && !input.contains(10)
        if hasOnlyCR || !SavedText.isPlain(input) {
            do {
                input = Array(try SavedText.read(input).utf8)
            } catch {
                throw CommandFailure(
                    .badData, "line \(error.line) of the message: \(error.what); save it as UTF-8")
            }
        }
        return Self.canonical(input)
    }

    /// Line ends and header are repaired as in messages of clients, so that `sendmail -t` finds
    /// the fields that the node will. The last line gets its end (RFC 5321 §2.3.8).
    private static func canonical(_ input: [UInt8]) -> [UInt8] {
        var reader = ContentReader(
            maxBytes: .max, maxReceived: .max, repair: HeaderRepair())
        var rest = ByteBuffer(bytes: input)
        let pieces = [reader.readChunk(&rest, count: input.count), reader.finishChunks()]
        var output: [UInt8] = []
        for case let piece? in pieces { output += piece.readableBytesView }
        return output.isEmpty || output.last == 10 ? output : output + [13, 10]
    }
}
