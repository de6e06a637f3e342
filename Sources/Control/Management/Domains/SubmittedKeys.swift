// SubmittedKeys.swift - remembers which key files this node had at its last submission.
//
// Format    the file `dkim-files` in the data directory: u8 format, then a list of keys as in
//           DKIM/KnownKey.swift. It holds no secret.
// Threads   all calls block on file I/O.

import DKIM
import Primitives
import QueueModel
import Storage

enum SubmittedKeys {
    private static let name = "dkim-files"
    private static let format: UInt8 = 1
    /// Each of the 10,000 key files needs at most 300 bytes.
    private static let bytesMax = 4 << 20

    /// Returns nil if the node has never submitted a key.
    static func read(in data: String) throws -> [DatedKey]? {
        guard let bytes = try DiskFiles().contents("\(data)/\(Self.name)", limit: Self.bytesMax)
        else { return nil }
        guard bytes.first == Self.format else { throw CodecError.unknown("format") }
        return try DatedKey.decode(Array(bytes.dropFirst()))
    }

    static func write(_ keys: [DatedKey], in data: String) throws {
        try DiskFiles().replace(data, Self.name, with: [Self.format] + DatedKey.encode(keys))
    }
}
