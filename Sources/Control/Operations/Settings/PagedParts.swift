// PagedParts.swift - divides the files' parts of a version into pages, if they are large.
//
// A version's row holds 3 MiB, but a node's files may name several lists of 16 MiB. The encoding of
// such parts is cut before and after each large list, and after each MiB of it. The row then has
// only the small pieces, and the digest of each other piece. That piece is stored as a sealed page.
// So a version that changes one line beside a large list shares all pages with the version before.
//
// Format    a count of pieces; for each, a bool and a blob: a page's digest if set, else the piece.
//           A page has a `Sealed` value, whose content is a varint size and a Zstandard frame.
// See       SettingsPages, which stores the pages; Docs/Internals/Formats.md#settings.

import Cluster
import Primitives
import QueueModel
import SettingsFiles
import Tables

struct PagedParts: Equatable, Sendable {
    typealias Digest = [UInt8]

    enum Piece: Equatable {
        case inline([UInt8])
        case page(Digest)
    }

    /// No operator can give this name to a lookup table.
    static let tableName = "(settings)"
    /// One batch must require the pages of a version, and delete as many.
    static let pagesMax = 1500
    /// The row holds small pieces up to this total size.
    private static let inlineBytesMax = 256 << 10
    /// The pieces are encoded as a file of the bundle that no setting can name.
    private static let memberName = "\0pages"

    private var pieces: [Piece] = []
    /// The content of each page. It is empty if the value was decoded.
    private(set) var contents: [Digest: [UInt8]] = [:]

    var digests: [Digest] {
        self.pieces.compactMap { if case .page(let digest) = $0 { digest } else { nil } }
    }

    static func == (a: Self, b: Self) -> Bool { a.pieces == b.pieces }

    /// Whether these results of `FileParts.pieces` need any page.
    static func areLarge(_ pieces: [[UInt8]]) -> Bool {
        pieces.reduce(0) { $0 + $1.count } > Self.inlineBytesMax
    }

    init(_ pieces: [[UInt8]], _ keyring: SealKeyring) {
        var room = Self.inlineBytesMax
        for piece in pieces {
            if piece.count <= min(room, FileParts.smallPieceBytesMax) {
                room -= piece.count
                self.pieces.append(.inline(piece))
            } else {
                let digest = Array(keyring.digest(of: piece).prefix(LookupPage.digestBytes))
                self.contents[digest] = piece
                self.pieces.append(.page(digest))
            }
        }
    }

    mutating func forgetContents() { self.contents = [:] }

    /// Takes the pieces out of a stored bundle. Returns nil if it has none.
    init?(takenFrom bundle: inout SettingsBundle) throws(CodecError) {
        guard let encoded = bundle.files.removeValue(forKey: Self.memberName) else { return nil }
        var reader = ByteReader(encoded)
        for _ in 0..<(try reader.count(atMost: reader.remaining)) {
            let isPage = try reader.bool()
            let bytes = try reader.blob()
            self.pieces.append(isPage ? .page(bytes) : .inline(bytes))
        }
    }

    /// Returns the bundle as a row holds it, with these pieces in place of its parts.
    func replacingParts(of bundle: SettingsBundle) -> SettingsBundle {
        var writer = ByteWriter()
        writer.varint(self.pieces.count)
        for piece in self.pieces {
            switch piece {
            case .inline(let bytes):
                writer.bool(false)
                writer.blob(bytes)
            case .page(let digest):
                writer.bool(true)
                writer.blob(digest)
            }
        }
        var stored = bundle
        stored.parts = nil
        stored.files[Self.memberName] = writer.bytes
        return stored
    }

    static func key(_ digest: Digest) -> RowKey { RowKey(Self.tableName) + RowKey(text: digest) }

    func page(_ digest: Digest, _ keyring: SealKeyring) -> LookupPage {
        guard let piece = self.contents[digest] else { unreachable("a new page has its content") }
        var plain = ByteWriter()
        plain.varint(piece.count)
        plain.blob(SettingsBundle.compressed(piece))
        var writer = ByteWriter()
        keyring.seal(plain.bytes, for: LookupPage.table, Self.key(digest)).encode(into: &writer)
        return LookupPage(name: Self.tableName, digest: digest, bytes: writer.bytes)
    }

    /// Puts the parts together again.
    ///
    /// - Parameters:
    ///   - page: returns the bytes of a page, or nil if it is missing.
    ///   - open: decrypts the page with a key, or returns nil.
    func parts(page: (Digest) -> [UInt8]?, open: (Sealed, RowKey) -> [UInt8]?)
        throws(SettingsRefusal) -> FileParts
    {
        var encoded: [UInt8] = []
        do throws(CodecError) {
            for piece in self.pieces {
                switch piece {
                case .inline(let bytes): encoded.append(contentsOf: bytes)
                case .page(let digest):
                    guard let stored = page(digest) else { throw .truncated }
                    var reader = ByteReader(stored)
                    guard let plain = open(try Sealed(from: &reader), Self.key(digest)) else {
                        throw .outOfRange("a sealed page")
                    }
                    reader = ByteReader(plain)
                    let size = try reader.count(atMost: FileParts.pieceBytesMax)
                    encoded.append(
                        contentsOf: try SettingsBundle.expanded(reader.blob(), size: size))
                }
            }
            return try FileParts(encoded: encoded)
        } catch {
            throw SettingsRefusal("a page of the nodes' files is missing or damaged (\(error))")
        }
    }
}
