// JoinProtocol.swift - how `posthouse join` reaches an issuing node on its peer port.
//
// See       Docs/Internals/Formats.md, "Enrollment".

package enum JoinProtocol {
    /// Sent before TLS. A peer link begins with 0x16, the record type of a TLS handshake.
    package static let firstByte = UInt8(ascii: "J")
    package static let requestBytesMax = 4096
    package static let answerBytesMax = 8 << 20
    /// For a whole connection.
    package static let timeout = Duration.seconds(10)
    /// This file in an empty data directory lets the first node found its cluster.
    package static let foundingPermit = "may-found"
}
