// TokenSecrets.swift - generates the tokens of API keys, and hashes their secrets.

package import Primitives

extension KeyToken {
    package static func random() -> KeyToken { KeyToken(drawing: Secrets.randomWord) }

    package static func hash(ofSecret secret: String) -> [UInt8] {
        SHA256.digest(Array(secret.utf8)).bytes
    }
}

extension HashedToken {
    /// Accepts a token, or the text of a hashed token.
    package init?(hashing text: String) {
        guard let token = KeyToken(text) else {
            self.init(text)
            return
        }
        self.init(id: token.id, hash: KeyToken.hash(ofSecret: token.secret))
    }
}
