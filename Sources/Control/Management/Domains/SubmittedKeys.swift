// SubmittedKeys.swift - remembers which key files this node had at its last submission.
//
// Format    the file `dkim-files` in the data directory: u8 format, the pattern, then a list of
//           keys as in DKIM/KnownKey.swift. It holds no secret.
// Threads   all calls block on file I/O.

import DKIM
import Primitives
import QueueModel
import Storage

struct SubmittedKeys: Equatable, Sendable {
    private static let name = "dkim-files"
    private static let format: UInt8 = 1
    /// Each of the 10,000 key files needs at most 300 bytes.
    private static let bytesMax = 4 << 20

    /// The value of `dkim.keys` that found the files.
    let pattern: String
    let keys: [DatedKey]

    /// Returns nil if the node has never submitted a key.
    static func read(in data: String) throws -> SubmittedKeys? {
        guard let bytes = try DiskFiles().contents("\(data)/\(Self.name)", limit: Self.bytesMax)
        else { return nil }
        var reader = ByteReader(bytes)
        guard try reader.u8() == Self.format else { throw CodecError.unknown("format") }
        let pattern = try reader.string()
        return Self(pattern: pattern, keys: try DatedKey.decode(bytes.suffix(reader.remaining)))
    }

    func write(in data: String) throws {
        var writer = ByteWriter()
        writer.u8(Self.format)
        writer.string(self.pattern)
        try DiskFiles().replace(data, Self.name, with: writer.bytes + DatedKey.encode(self.keys))
    }
}
