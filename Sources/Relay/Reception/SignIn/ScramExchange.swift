// ScramExchange.swift - the server's side of one SCRAM-SHA-256 exchange.
//
// Takes     the client's two messages.
// Gives     the server's two. An unknown user fails only at the end, like a wrong password.
// Never     channel binding, or acting as another user.
// Standard  RFC 5802 §5, §6, §7; RFC 7677.

import OpenSSL
import Primitives

struct ScramExchange {
    static let mechanism = "SCRAM-SHA-256"

    let user: String
    /// `n,,` or the like, which the client repeats in its last message.
    private let header: [UInt8]
    private let clientFirst: [UInt8]
    private let clientNonce: [UInt8]
    private var nonce: [UInt8] = []
    private var serverFirst: [UInt8] = []
    private var verifier: ScramVerifier?

    /// Nil if the client's first message is malformed, or asks for what we do not offer.
    init?(_ message: [UInt8]) {
        let parts = Self.parts(message)
        guard parts.count >= 4, parts[0] == [0x6E] || parts[0] == [0x79],  // "n", "y"
            let name = Self.value(parts[2], of: "n"), let user = Self.name(name),
            parts[1].isEmpty || Self.value(parts[1], of: "a") == name,
            let nonce = Self.value(parts[3], of: "r"), !nonce.isEmpty,
            nonce.allSatisfy({ (0x21...0x7E).contains($0) })
        else { return nil }
        self.user = user
        self.header = Array(message[..<parts[2].startIndex])
        self.clientFirst = Array(message[parts[2].startIndex...])
        self.clientNonce = nonce
    }

    /// The server's first message.
    ///
    /// - Parameters:
    ///   - verifier: nil for an unknown user, who is shown `decoy`.
    ///   - random: at least 16 new random bytes.
    mutating func challenge(
        _ verifier: ScramVerifier?, decoy: (salt: [UInt8], iterations: Int), random: [UInt8]
    ) -> [UInt8] {
        self.verifier = verifier
        self.nonce = self.clientNonce + Base64.encode(random, padded: false)
        let salt = Base64.text(verifier?.salt ?? decoy.salt)
        let iterations = verifier?.iterations ?? decoy.iterations
        self.serverFirst = Array("r=".utf8) + self.nonce + ",s=\(salt),i=\(iterations)".utf8
        return self.serverFirst
    }

    /// The server's last message; nil unless the client has proved that it knows the password.
    func finish(_ message: [UInt8]) -> [UInt8]? {
        let parts = Self.parts(message)
        guard parts.count >= 3, let last = parts.last,
            Self.value(parts[0], of: "c") == Base64.encode(self.header),
            Self.value(parts[1], of: "r") == self.nonce,
            let proof = Self.value(last, of: "p").flatMap({ Base64.decode($0) })
        else { return nil }
        let said = [self.clientFirst, self.serverFirst, Array(message[..<(last.startIndex - 1)])]
        let exchange = Array(said.joined(separator: [UInt8(ascii: ",")]))
        return self.verifier?.signature(of: exchange, proof: proof).map {
            Array("v=".utf8) + Base64.encode($0)
        }
    }

    private static func parts(_ message: [UInt8]) -> [ArraySlice<UInt8>] {
        message.split(separator: UInt8(ascii: ","), omittingEmptySubsequences: false)
    }

    private static func value(_ part: ArraySlice<UInt8>, of name: Unicode.Scalar) -> [UInt8]? {
        part.starts(with: [UInt8(ascii: name), UInt8(ascii: "=")]) ? Array(part.dropFirst(2)) : nil
    }

    /// `=2C` is a comma, and `=3D` an equals sign.
    private static func name(_ bytes: [UInt8]) -> String? {
        let pieces = bytes.split(separator: UInt8(ascii: "="), omittingEmptySubsequences: false)
        var name = Array(pieces[0])
        for piece in pieces.dropFirst() {
            guard piece.starts(with: "2C".utf8) || piece.starts(with: "3D".utf8) else { return nil }
            name +=
                [UInt8(ascii: piece.first == UInt8(ascii: "2") ? "," : "=")] + piece.dropFirst(2)
        }
        return name.isEmpty ? nil : String(validating: name, as: UTF8.self)
    }
}
