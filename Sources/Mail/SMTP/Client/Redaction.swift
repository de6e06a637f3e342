// Redaction.swift - removes secrets from what another party says, before it is shown or stored.
//
// Why       servers repeat a command that they refuse, or its beginning.

package struct Redaction: Sendable {
    /// A part of a secret is recognized from this many bytes on.
    private static let partBytes = 12

    /// By length. A secret shorter than `partBytes` is its only part.
    private var parts: [Int: Set<ArraySlice<UInt8>>] = [:]

    package init(_ secrets: [[UInt8]]) {
        for secret in secrets where !secret.isEmpty {
            let length = min(secret.count, Self.partBytes)
            for start in 0...secret.count - length {
                self.parts[length, default: []].insert(secret[start..<start + length])
            }
        }
    }

    package func apply(to text: String) -> String {
        let bytes = Array(text.utf8)
        var isSecret = [Bool](repeating: false, count: bytes.count)
        for (length, parts) in self.parts where length <= bytes.count {
            for start in 0...bytes.count - length
            where parts.contains(bytes[start..<start + length]) {
                for index in start..<start + length { isSecret[index] = true }
            }
        }
        var shown: [UInt8] = []
        for index in bytes.indices {
            if !isSecret[index] {
                shown.append(bytes[index])
            } else if index == 0 || !isSecret[index - 1] {
                shown += "(secret)".utf8
            }
        }
        return String(decoding: shown, as: UTF8.self)
    }
}
