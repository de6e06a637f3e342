// JoinToken.swift - the text of a join token: ph1.FINGERPRINT.SECRET.CHECKSUM@ADDRESS
//
// Never     is the secret shown to a server before that has proved to be of the token's cluster:
//           by the certificate that the token names, or by `proof`.

import Primitives

package struct JoinToken: Sendable {
    private static let secretBytes = 18
    /// A token's id is this many of its hash's 32 digits. The other 80 bits stay secret, for
    /// `proof`.
    private static let idDigits = 12

    /// SHA-256 of the certificate of the node that made the token.
    package let fingerprint: [UInt8]
    package let secret: String
    /// That node's peer address, for messages.
    package let address: String

    package init(fingerprint: [UInt8], address: String) {
        self.fingerprint = fingerprint
        self.secret = Base64.text(Secrets.randomBytes(Self.secretBytes))
        self.address = address
    }

    package var text: String {
        let front = "ph1.\(Base64.text(self.fingerprint, padded: false)).\(self.secret)"
        return "\(front).\(SHA256.shortHex(front + self.address).prefix(6))@\(self.address)"
    }

    package init?(_ text: String) {
        let halves = text.split(separator: "@")
        let parts = halves.first?.split(separator: ".") ?? []
        guard halves.count == 2, parts.count == 4,
            let fingerprint = Base64.decode(parts[1].utf8, padded: false), fingerprint.count == 32
        else { return nil }
        self.fingerprint = fingerprint
        self.secret = String(parts[2])
        self.address = String(halves[1])
        guard self.text == text else { return nil }
    }

    package var secretHash: String { SHA256.shortHex(self.secret) }

    /// Names the token, and is no secret.
    package var id: String { Self.id(of: self.secretHash) }

    package static func id(of secretHash: String) -> String {
        String(secretHash.prefix(Self.idDigits))
    }

    /// By this a node that knows a token's hash vouches for its own certificate.
    package static func proof(of fingerprint: [UInt8], secretHash: String) -> String {
        Base64.text(HMACSHA256.authenticate(fingerprint, key: Array(secretHash.utf8)).bytes)
    }
}
