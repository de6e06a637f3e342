// KeyToken.swift - a key's id and secret, and the bearer token that holds both.
//
// Format    `phk_`, the id, `_`, the secret. The id is `PH` and 18 of A-Z and 2-7. The secret is 40
//           letters and digits, which is 238 bits.
// Why       id and secret have the lengths and characters of an AWS access key, so that every SDK
//           takes them. The prefix lets secret scanners find a token.

package struct KeyToken: Equatable, Sendable {
    package static let prefix = "phk_"

    private static let idLetters = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZ234567".utf8)
    private static let secretLetters = idLetters + Array("abcdefghijklmnopqrstuvwxyz0189".utf8)
    private static let idBytes = 20
    private static let secretBytes = 40

    package let id: String
    package let secret: String

    /// - Parameter word: 64 bits that nobody can predict.
    package init(drawing word: () -> UInt64) {
        func draw(_ count: Int, of letters: [UInt8]) -> String {
            let bytes = (0..<count).map { _ in letters[Int(word() % UInt64(letters.count))] }
            return String(decoding: bytes, as: UTF8.self)
        }
        self.id = "PH" + draw(Self.idBytes - 2, of: Self.idLetters)
        self.secret = draw(Self.secretBytes, of: Self.secretLetters)
    }

    package init?(_ text: some StringProtocol) {
        let parts = text.utf8.split(separator: UInt8(ascii: "_"), omittingEmptySubsequences: false)
        guard text.utf8.starts(with: Self.prefix.utf8), parts.count == 3,
            parts[2].count == Self.secretBytes
        else { return nil }
        self.id = String(decoding: parts[1], as: UTF8.self)
        self.secret = String(decoding: parts[2], as: UTF8.self)
        guard Self.isID(self.id) else { return nil }
    }

    package var text: String { "\(Self.prefix)\(self.id)_\(self.secret)" }

    package static func isID(_ text: String) -> Bool {
        text.utf8.count == Self.idBytes && text.utf8.starts(with: "PH".utf8)
            && text.utf8.allSatisfy { (0x41...0x5A).contains($0) || (0x32...0x37).contains($0) }
    }
}

/// What the settings keep of a token: enough to verify the token, but not to use it.
///
/// Its text is the id, `:sha256:`, and the hash in Base64.
package struct HashedToken: Hashable, Sendable {
    private static let hashBytes = 32

    package let id: String
    /// SHA-256 of the secret.
    package let hash: [UInt8]

    package init(id: String, hash: [UInt8]) {
        self.id = id
        self.hash = hash
    }

    package init?(_ text: String) {
        let parts = text.utf8.split(separator: UInt8(ascii: ":"))
        guard parts.count == 3, parts[1].elementsEqual("sha256".utf8),
            let hash = Base64.decode(parts[2]), hash.count == Self.hashBytes
        else { return nil }
        self.init(id: String(decoding: parts[0], as: UTF8.self), hash: hash)
        guard KeyToken.isID(self.id) else { return nil }
    }

    package var text: String { "\(self.id):sha256:\(Base64.text(self.hash))" }
}
