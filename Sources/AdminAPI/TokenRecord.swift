// TokenRecord.swift - what the issuing node keeps of a join token: the name of an empty file.
//
// Why       one rename spends a token and records who spent it.

package import Primitives

package struct TokenRecord: Equatable, Sendable {
    /// In the data directory.
    package static let folder = "tokens"

    /// Who has spent a token.
    package struct Claim: Equatable, Sendable {
        package var keyHash: String
        package var addressHash: String
        package var node: NodeName

        package init(keyHash: String, addressHash: String, node: NodeName) {
            self.keyHash = keyHash
            self.addressHash = addressHash
            self.node = node
        }
    }

    package var secretHash: String
    package var expires: WallTime
    package var claim: Claim?

    package init(secretHash: String, expires: WallTime) {
        self.secretHash = secretHash
        self.expires = expires
    }

    package init?(fileName: String) {
        let parts = fileName.split(separator: "+").map(String.init)
        guard parts.count == 2 || parts.count == 5, let time = Int64(parts[1]) else { return nil }
        self.init(secretHash: parts[0], expires: WallTime(milliseconds: time))
        guard parts.count == 5 else { return }
        self.claim = Claim(keyHash: parts[2], addressHash: parts[3], node: parts[4])
    }

    package var fileName: String {
        "\(self.secretHash)+\(self.expires.milliseconds)"
            + (self.claim.map { "+\($0.keyHash)+\($0.addressHash)+\($0.node)" } ?? "")
    }
}
