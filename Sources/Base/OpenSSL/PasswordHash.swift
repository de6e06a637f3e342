// PasswordHash.swift - slow, salted, self-describing password hashes.
//
// Standard  RFC 7914 (scrypt). Text: `$scrypt$ln=15,r=8,p=1$<salt>$<hash>`, base64 without padding.
//           Or the text of a `ScramVerifier` or a `CryptHash`. The further fields of Dovecot's
//           passwd-file may follow each: `:uid:gid:gecos:home:shell:extra`.
// Limits    at most 128 MiB and about two seconds for one hash, whatever the text asks for. A
//           password that is not in NFC is hashed twice: in NFC, and as it was typed.

import COpenSSL
import Primitives

/// Makes and checks stored passwords. Both usually take 20 to 100 ms: never on an event loop.
package enum PasswordHash {
    package enum Scheme: String, Sendable, CaseIterable { case scram, scrypt }

    /// Why no password can match a stored text.
    package enum Fault: Error, Equatable, Sendable {
        case unknownScheme
        case damaged
        case tooCostly(limit: String)
        case locked
        case restricted

        /// Never quotes the stored text, which may be a password in clear text.
        package var text: String {
            switch self {
            case .unknownScheme:
                "the hash is none of SCRAM-SHA-256, scrypt, bcrypt, SHA-512-crypt and SHA-256-crypt"
            case .damaged: "the hash is incomplete, or has a parameter that is not supported"
            case .tooCostly(let limit): "the hash takes too long to check; the limit is \(limit)"
            case .locked: "the password is locked by a ! or *"
            case .restricted:
                "the line has extra fields, such as nologin or allow_nets, which Posthouse cannot "
                    + "enforce"
            }
        }
    }

    /// log2 of the cost of new hashes: 2^15 blocks of 1 KiB = 32 MiB.
    private static let newCost = 15
    private static let blockSize = 8
    /// The highest cost that `verify` accepts: 2^17 blocks of 1 KiB = 128 MiB.
    private static let greatestCost = 17
    private static let hashBytes = 32
    private static let saltBytes = 16
    /// Longer passwords are rejected before any hashing.
    package static let longestPasswordBytes = 1024

    /// The text to store for `password`. Nil if it is empty or longer than `longestPasswordBytes`.
    package static func make(_ password: [UInt8], scheme: Scheme = .scrypt) -> String? {
        guard (1...Self.longestPasswordBytes).contains(password.count) else { return nil }
        let salt = Secrets.randomBytes(Self.saltBytes)
        if scheme == .scram { return ScramVerifier(password: password, salt: salt)?.text }
        let shape = Shape(cost: Self.newCost, blockSize: Self.blockSize, lanes: 1)
        guard let hash = Self.derive(Self.composed(password), salt, shape, bytes: Self.hashBytes)
        else {
            return nil
        }
        return "$scrypt$ln=\(shape.cost),r=\(shape.blockSize),p=\(shape.lanes)"
            + "$\(Base64.text(salt, padded: false))$\(Base64.text(hash, padded: false))"
    }

    /// Returns why no password can match `text`; nil if `verify` can check it.
    package static func fault(of text: String) -> Fault? {
        do {
            _ = try Self.read(text)
            return nil
        } catch {
            return error
        }
    }

    /// Whether `text` can be checked by `verify`.
    package static func isValid(_ text: String) -> Bool { Self.fault(of: text) == nil }

    /// Whether `password` is the one that `text` was made of; false for a text that is not valid.
    package static func verify(_ password: [UInt8], _ text: String) -> Bool {
        guard (1...Self.longestPasswordBytes).contains(password.count) else { return false }
        // An invalid hash matches no password. The check of the settings reports the reason.
        guard let stored = try? Self.read(text) else { return false }
        // The first release, like other programs, hashed the bytes as they were typed.
        let composed = Self.composed(password)
        let forms = composed == password ? [password] : [composed, password]
        switch stored {
        case .scram(let verifier): return verifier.accepts(password: password)
        case .crypt(let hash): return forms.contains(where: hash.accepts)
        case .scrypt(let shape, let salt, let hash):
            return forms.contains { form in
                Self.derive(form, salt, shape, bytes: hash.count).map { Secrets.equal($0, hash) }
                    ?? false
            }
        }
    }

    /// Returns the hash without the further fields of a passwd-file.
    ///
    /// - Throws: `.restricted` if Dovecot would not admit the user by the password alone. Extra
    ///   fields such as `nologin` and `allow_nets` restrict a login; only `userdb_…` never does.
    package static func withoutFields(_ text: String) throws(Fault) -> String {
        let fieldsBeforeExtra = 6
        let fields = text.utf8.split(
            separator: UInt8(ascii: ":"), maxSplits: fieldsBeforeExtra,
            omittingEmptySubsequences: false)
        let extra = fields.dropFirst(fieldsBeforeExtra).first.map { Substring($0) } ?? ""
        let isUnrestricted = extra.drop { $0 == ":" }.split(whereSeparator: \.isWhitespace)
            .allSatisfy { $0.hasPrefix("userdb_") }
        guard isUnrestricted else { throw .restricted }
        return String(Substring(fields[0]))
    }

    private enum Stored {
        case scram(ScramVerifier)
        case scrypt(Shape, salt: [UInt8], hash: [UInt8])
        case crypt(CryptHash)
    }

    private static func read(_ text: String) throws(Fault) -> Stored {
        if let verifier = ScramVerifier(text: text) { return .scram(verifier) }
        let bare = try Self.withoutFields(text)
        if let (shape, salt, hash) = Self.parse(bare) {
            return .scrypt(shape, salt: salt, hash: hash)
        }
        if let hash = try CryptHash(bare) { return .crypt(hash) }
        if bare.hasPrefix(ScramVerifier.prefix) || bare.hasPrefix("$scrypt$") { throw .damaged }
        throw bare.hasPrefix("!") || bare.hasPrefix("*") ? .locked : .unknownScheme
    }

    /// The password in NFC. SCRAM clients apply SASLprep (RFC 4013), of which this is the part that
    /// matters for letters with accents.
    static func composed(_ password: [UInt8]) -> [UInt8] {
        let text = String(validating: password, as: UTF8.self).flatMap(Normalization.nfc)
        return text.map { Array($0.utf8) } ?? password
    }

    private struct Shape {
        var cost: Int
        var blockSize: Int
        var lanes: Int
    }

    private static func parse(_ text: String) -> (Shape, salt: [UInt8], hash: [UInt8])? {
        let parts = text.utf8.split(separator: UInt8(ascii: "$"), omittingEmptySubsequences: false)
        guard parts.count == 5, parts[0].isEmpty, parts[1].elementsEqual("scrypt".utf8) else {
            return nil
        }
        let fields = parts[2].split(separator: UInt8(ascii: ","))
        guard fields.count == 3, let cost = Self.number(fields[0], after: "ln="),
            let blockSize = Self.number(fields[1], after: "r="),
            let lanes = Self.number(fields[2], after: "p="),
            (10...Self.greatestCost).contains(cost), blockSize == Self.blockSize,
            (1...4).contains(lanes),
            let salt = Base64.decode(parts[3], padded: false), (8...64).contains(salt.count),
            let hash = Base64.decode(parts[4], padded: false), (16...64).contains(hash.count)
        else { return nil }
        return (Shape(cost: cost, blockSize: blockSize, lanes: lanes), salt, hash)
    }

    private static func number(_ field: Substring.UTF8View, after name: String) -> Int? {
        guard field.starts(with: name.utf8) else { return nil }
        return Int(String(decoding: field.dropFirst(name.utf8.count), as: UTF8.self))
    }

    private static func derive(
        _ password: [UInt8], _ salt: [UInt8], _ shape: Shape, bytes: Int
    ) -> [UInt8]? {
        let blocks = UInt64(1) << UInt64(shape.cost)
        let memory = 128 * UInt64(shape.blockSize) * (blocks + UInt64(shape.lanes) + 2) + 65_536
        var derived = [UInt8](repeating: 0, count: bytes)
        let done = password.withUnsafeBytes { secret in
            EVP_PBE_scrypt(
                secret.baseAddress?.assumingMemoryBound(to: CChar.self), password.count,
                salt, salt.count, blocks, UInt64(shape.blockSize), UInt64(shape.lanes), memory,
                &derived, bytes)
        }
        if done != 1 {
            _ = OpenSSLError.drain()
            return nil
        }
        return derived
    }
}
