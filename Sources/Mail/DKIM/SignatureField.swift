// SignatureField.swift - one DKIM-Signature field, and the digest that its key signs.
//
// Never     writes `l=` (RFC 6376 §8.2) or uses SHA-1 (RFC 8301 §3.1).
// Standard  RFC 6376 §3.5, §3.7; RFC 8463 §3.

import OpenSSL
package import Primitives
package import Settings

package struct SignatureField: Sendable {
    private static let lineBytes = 76
    private var bytes = Array("DKIM-Signature:".utf8)
    private var lineStart = 0
    package private(set) var digest: [UInt8] = []

    /// - Parameter time: when the message was accepted, so that every node makes the same bytes.
    package init(
        _ key: KnownKey, header: SignedHeader, bodyHash: [UInt8], time: WallTime,
        settings: Settings.DKIM
    ) {
        self.bytes.reserveCapacity(1024)
        let seconds = time.milliseconds / 1000
        self.put("v=1;")
        self.put("a=\(key.kind.name)-sha256;")
        self.put("c=\(settings.canonicalization.rawValue);")
        self.put("d=\(key.name.domain);")
        self.put("s=\(key.name.selector);")
        self.put("t=\(seconds);")
        if settings.expires > .zero {
            self.put("x=\(seconds + settings.expires.components.seconds);")
        }
        let names = header.names(oversigns: settings.oversign)
        for (place, name) in names.enumerated() {
            let word = name + (place == names.count - 1 ? ";" : ":")
            self.put(place == 0 ? "h=" + word : word, isSpaced: place == 0)
        }
        self.put("bh=\(Base64.text(bodyHash));")
        self.bytes += "\r\n b=".utf8
        let isRelaxed = settings.canonicalization != .simple
        var input = header.canonical(names, isRelaxed: isRelaxed)
        SignedHeader.append(self.bytes, isRelaxed: isRelaxed, to: &input)
        self.digest = SHA256.digest(input).bytes
    }

    private mutating func put(_ word: String, isSpaced: Bool = true) {
        let folds = self.bytes.count - self.lineStart + word.utf8.count >= Self.lineBytes
        if folds {
            self.bytes += "\r\n".utf8
            self.lineStart = self.bytes.count
        }
        if folds || isSpaced { self.bytes.append(0x20) }
        self.bytes += word.utf8
    }

    /// The whole field with its line end.
    package func completed(with signature: [UInt8]) -> [UInt8] {
        var field = self.bytes
        var rest = Base64.encode(signature)[...]
        repeat {
            field += rest.prefix(Self.lineBytes - 4)
            rest = rest.dropFirst(Self.lineBytes - 4)
            field += (rest.isEmpty ? "\r\n" : "\r\n ").utf8
        } while !rest.isEmpty
        return field
    }
}
