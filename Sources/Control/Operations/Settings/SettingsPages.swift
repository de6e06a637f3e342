// SettingsPages.swift - stores and reads the pages of large parts (see PagedParts).
//
// The pages are rows of the table that holds the pages of lookup tables, because release 0.6.0
// replicates that table and includes it in backups. The leader of either release deletes a page
// that no head has listed for five minutes. So one head lists the pages of all kept versions.
//
// 1. `stage` commits the pages that the cluster lacks. All nodes can then check the candidate.
// 2. One batch puts the version and the head, requires each page of the version, and deletes the
//    pages that the head does not list.
//
// Two submissions may race. For example, A stages its pages, and then B stores a version and
// deletes them. A's batch fails as a whole, since B has taken its number, and A stages again.
//
// See       LookupUpkeep, which deletes the pages of a refused candidate.

import API
import Cluster
import Networking
import NodeAPI
import Primitives
import QueueModel
import SettingsFiles
import Synchronization
import Tables

final class SettingsPages: Sendable {
    /// A candidate in the form in which it is sent to the nodes, and stored.
    struct Staged: Sendable {
        let bundle: SettingsBundle
        let digests: [PagedParts.Digest]
    }

    /// A head lists this digest, which no page has, so that no node reads it as a lookup table.
    private static let absentDigest: PagedParts.Digest = []

    private let node: NodeAccess
    private let watch: TableWatch<LookupPage>
    /// The parts that were last staged or read. Most versions have the parts of the one before.
    private let latest = Mutex<(paged: PagedParts, parts: FileParts)?>(nil)

    /// Call before the node starts.
    init(_ node: NodeAccess, started: OpenVersion?) {
        self.node = node
        self.watch = node.tables.watch(LookupPage.self)
        guard let paged = started?.paged, let parts = started?.bundle.parts else { return }
        self.latest.withLock { $0 = (paged, parts) }
    }

    // MARK: Reading.

    private func bytes(of digest: PagedParts.Digest) -> [UInt8]? {
        self.watch.rows?[PagedParts.key(digest)]?.bytes
    }

    /// The pages of a version, to be saved with it.
    func pages(of row: SettingsVersion?) throws(SettingsRefusal)
        -> [(digest: PagedParts.Digest, bytes: [UInt8])]
    {
        guard let row, let paged = try self.node.openRow(row).paged else { return [] }
        return try paged.digests.map { digest throws(SettingsRefusal) in
            guard let bytes = self.bytes(of: digest) else {
                throw SettingsRefusal("the cluster no longer keeps version \(row.number)")
            }
            return (digest, bytes)
        }
    }

    func parts(_ paged: PagedParts) throws(SettingsRefusal) -> FileParts {
        if let latest = self.latest.withLock({ $0 }), latest.paged == paged { return latest.parts }
        let parts = try paged.parts(page: self.bytes) {
            // The caller has opened the row with the same data key, so this page is damaged.
            try? self.node.seal.open($0, for: LookupPage.table, $1)
        }
        self.latest.withLock { $0 = (paged, parts) }
        return parts
    }

    func open(_ row: SettingsVersion) throws(SettingsRefusal) -> OpenVersion {
        try self.node.openRow(row).withParts(self.parts)
    }

    // MARK: Storing.

    /// Commits the pages of a candidate. They have no effect until a version refers to them.
    func stage(_ bundle: SettingsBundle) async throws -> Staged {
        let pieces = await BlockingWork.run { bundle.parts?.pieces ?? [] }
        var staged = Staged(bundle: bundle, digests: [])
        if let parts = bundle.parts, PagedParts.areLarge(pieces) {
            guard pieces.count <= PagedParts.pagesMax,
                pieces.reduce(0, { $0 + $1.count }) <= FileParts.bytesMax
            else { throw Self.tooLarge }
            let keyring = try await self.node.seal.keyring()
            var paged = await BlockingWork.run { PagedParts(pieces, keyring) }
            try await self.putMissingPages(of: paged, keyring)
            paged.forgetContents()
            self.latest.withLock { $0 = (paged, parts) }
            staged = Staged(bundle: paged.replacingParts(of: bundle), digests: paged.digests)
        }
        guard staged.bundle.encoded.count <= SettingsBundle.bytesMax else {
            throw APIError(
                .badSettings, "the settings and their files are too large for the cluster")
        }
        return staged
    }

    private static let tooLarge = APIError(
        .badSettings,
        "the nodes' files and the files that they name exceed the \(FileParts.bytesMax >> 20) "
            + "MiB or \(PagedParts.pagesMax) pages that a cluster keeps; move the longest lists "
            + "into lookup tables. Nothing was stored.")

    private func putMissingPages(of paged: PagedParts, _ keyring: SealKeyring) async throws {
        let missing = Set(paged.digests).filter { self.bytes(of: $0) == nil }
            .sorted { $0.lexicographicallyPrecedes($1) }
        guard !missing.isEmpty else { return }
        let pages = await BlockingWork.run { missing.map { paged.page($0, keyring) } }
        let bytes = pages.reduce(0) { $0 + $1.bytes.count }
        let room = try await self.node.roomForLookupPages()
        guard bytes <= room else {
            throw APIError(
                .badSettings,
                "the changed files have \(bytes) bytes after compression, and the smallest node "
                    + "has memory for \(room); shorten them, or give the nodes more memory. "
                    + "Nothing was stored.")
        }
        // Another node may be storing the same files, and its batch requires its own pages.
        for page in pages where self.bytes(of: page.digest) == nil {
            var batch = TableBatch()
            batch.put(page, if: .absent, else: .skip)
            try await self.node.tables.commit(batch)
        }
        await self.node.waitUntilPeersApply()
    }

    /// Returns the batch that stores a version, and keeps the pages of the history bounded.
    ///
    /// - Parameter earlier: all versions that the cluster keeps, the oldest first.
    /// - Returns: nil if a staged page has been deleted.
    func batch(
        storing version: SettingsVersion, _ staged: Staged, after earlier: [SettingsVersion]
    ) async throws(NodeError) -> TableBatch? {
        var batch = version.batch(after: earlier)
        let pages = try await self.node.readRows(LookupPage.self)
        var head = LookupHead(name: PagedParts.tableName)
        guard !staged.digests.isEmpty || !pages.all(prefix: head.key).isEmpty else { return batch }
        for digest in staged.digests {
            guard let page = pages.versioned(PagedParts.key(digest)) else { return nil }
            batch.require(page)
        }
        let dropped = Set(batch.changes.filter { $0.value == nil }.map(\.key))
        var kept = Set(staged.digests)
        var bytes = 0
        var isFull = false
        for (age, old) in earlier.reversed().enumerated() where !dropped.contains(old.key) {
            // A version whose secrets are lost has no use for its pages.
            let own = Set((try? self.node.openRow(old))?.paged?.digests ?? []).subtracting(kept)
            bytes += own.reduce(0) { $0 + (pages[PagedParts.key($1)]?.bytes.count ?? 0) }
            let fits =
                bytes <= SettingsVersion.history.bytes
                && kept.count + own.count <= 2 * PagedParts.pagesMax
            // The last version always stays, so that any change can be rolled back.
            isFull = isFull || age > 0 && !fits
            if isFull { batch.delete(SettingsVersion.self, old.key) } else { kept.formUnion(own) }
        }
        head.digests = [Self.absentDigest] + kept.sorted { $0.lexicographicallyPrecedes($1) }
        batch.append(LookupService.deletions(in: pages, besides: head))
        if kept.isEmpty { batch.delete(LookupHead.self, head.key) } else { batch.put(head) }
        return batch
    }
}
