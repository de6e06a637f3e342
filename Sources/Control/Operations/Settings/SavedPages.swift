// SavedPages.swift - the pages of the version in the file `settings`, for a start without a quorum.
//
// Order     the pages are written before that file, and the unused ones are removed after it.
// Format    the folder `settings.pages` has the bytes of each sealed page under its digest in hex.
// Threads   all calls block on file I/O.

import Primitives
import QueueModel
import SettingsFiles
import Storage

struct SavedPages {
    private let folder: String
    private let files = DiskFiles()

    init(in directory: String) { self.folder = "\(directory)/settings.pages" }

    /// Returns nil if the page cannot be read. The next `add` writes it again.
    func bytes(of digest: PagedParts.Digest) -> [UInt8]? {
        // The cluster has the page too.
        try? self.files.contents("\(self.folder)/\(digest.hexDigits)", limit: LookupPage.bytesMax)
    }

    func add(_ pages: [(digest: PagedParts.Digest, bytes: [UInt8])]) throws(FileFault) {
        for (digest, bytes) in pages where self.bytes(of: digest)?.isSame(as: bytes) != true {
            if !self.files.exists(self.folder) { try self.files.makeDirectory(self.folder) }
            try self.files.replace(self.folder, digest.hexDigits, with: bytes)
        }
    }

    func removeAll(besides digests: [PagedParts.Digest]) throws(FileFault) {
        guard self.files.exists(self.folder) else { return }
        let used = Set(digests.map(\.hexDigits))
        for name in try self.files.list(self.folder) where !used.contains(name) {
            try self.files.remove("\(self.folder)/\(name)")
        }
    }
}
