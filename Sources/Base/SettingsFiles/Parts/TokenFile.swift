// TokenFile.swift - replaces the token of a `[[key]]` by its hash, before anything is stored.
//
// A version of the settings has a copy of each file that it names, and an export reveals those
// copies. The cluster needs only a token's id and hash, so the copy of a token file has only these.
// Both forms are valid in the file, so an export can be applied again.
//
// See       Docs/Guides/APIKeys.md#declare-an-api-key.

import OpenSSL
import Primitives

package enum TokenFile {
    static let setting = "key.token_file"

    /// A malformed content may be a mistyped token, so it is dropped too. `Check` refuses the rest.
    static func hashed(_ content: [UInt8]) -> [UInt8] {
        Array("\(Self.token(in: content)?.text ?? "malformed")\n".utf8)
    }

    /// Returns the new content of any file, in the form that its stored copy has.
    package static func content(_ new: [UInt8], replacing stored: [UInt8]) -> [UInt8] {
        let isHashed = stored.starts(with: "PH".utf8) && Self.token(in: stored) != nil
        return isHashed ? Self.hashed(new) : new
    }

    static func token(in content: [UInt8]) -> HashedToken? {
        let line = SavedText.entries(of: SavedText.readLeniently(content), edges: .text).first
        return line.flatMap { HashedToken(hashing: $0.text) }
    }
}
