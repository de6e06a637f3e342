// FeedbackTokenWriter.swift - writes tokens and sealed addressees, without allocating.
//
// Gives     the same text for the same values, on every node and in every attempt.
// See       FeedbackKey (the other direction); Docs/Internals/History.md#feedback.

package import NIOCore
import OpenSSL
package import Primitives
import Tables

/// Confined to one thread.
package final class FeedbackTokenWriter {
    package let key: FeedbackKey
    private let sealer: AEAD.Sealer
    private var scratch = ByteWriter(capacity: 256)
    private var cipherText: [UInt8] = []
    private var letters = ByteBuffer()

    package init(_ key: FeedbackKey) {
        self.key = key
        self.sealer = AEAD.Sealer(key: key.cipherKey)
    }

    package func writeToken(of copy: Addressee, at time: WallTime, to out: inout ByteBuffer) {
        let hashes = self.key.hashes(of: copy.address, copy.account, &self.scratch)
        self.scratch.bytes.removeAll(keepingCapacity: true)
        ReportToken(
            message: copy.message, recipient: copy.recipient, issuedAt: time,
            accountHash: hashes.account, addressHash: hashes.address
        ).encode(into: &self.scratch)
        self.scratch.u64(SipHash(self.scratch.bytes, self.key.macKey).first)
        out.writeInteger(ReportToken.prefix)
        Self.write(self.scratch.bytes, to: &out)
    }

    /// Its memory is used again, if the caller has let go of the last result.
    package func sealed(_ copy: Addressee) -> ByteBuffer {
        self.scratch.bytes.removeAll(keepingCapacity: true)
        copy.encode(into: &self.scratch)
        // A nonce that follows from the content repeats only with the content.
        let nonce = SipHash(self.scratch.bytes, self.key.nonceKey)
        self.sealer.seal(
            self.scratch.bytes, nonce: (nonce.first, UInt32(truncatingIfNeeded: nonce.second)),
            into: &self.cipherText)
        self.letters.clear()
        Self.write(self.cipherText, to: &self.letters)
        return self.letters
    }

    private static func write(_ bytes: [UInt8], to out: inout ByteBuffer) {
        let count = LowercaseBase32.count(ofBytes: bytes.count)
        out.writeWithUnsafeMutableBytes(minimumWritableBytes: count) { room in
            bytes.withUnsafeBytes { LowercaseBase32.write($0, to: room) }
        }
    }
}
