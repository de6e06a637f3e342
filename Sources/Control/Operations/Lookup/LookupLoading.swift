// LookupLoading.swift - replaces or removes a lookup table atomically.
//
// A large table does not fit into one log entry, but mail must never see half a table. So a table
// is stored as "pages", each a replicated row that is named after its digest, and a "head", which
// lists the digests of the current pages. A load has three steps:
//
// 1. It parses the text into pages, on another thread.
// 2. It commits the pages that the cluster lacks, in small batches. If one value has changed, that
//    is one page.
// 3. It commits one batch that replaces the head, requires each listed page to exist, and deletes
//    the other pages. A crash before this step leaves the old table in force.
//
// Two loads may race. For example, load A stores its pages, and then load B finishes and deletes
// them. A's last batch fails, so A compares its table with B's, and stores its pages again. A load
// makes at most three attempts.
//
// A failed export must not empty a table. So a load needs `--force` if its text is empty, seems
// to end within a row, or would remove more than half of the rows. A small table may replace all
// its rows, as long as it keeps half of its size.

import API
import Cluster
import Networking
import OpenSSL
import Primitives
import QueueModel
import Settings
import Tables

extension LookupService {
    /// A parsed table that is not stored yet.
    struct Draft: Sendable {
        var head: LookupHead
        let table: LookupTable
        let pages: [LookupPage]
        let warnings: [String]
        let openRow: (key: String, value: String)?
        let isForced: Bool
    }

    private static let attemptsMax = 3
    private static let smallTableRows = 100
    /// The upkeep removes the pages that do not fit into the last batch.
    private static let deletionsMax = TableBatch.changesMax / 2

    /// - Parameter file: the watched file, or an empty text.
    func draft(_ name: String, _ bytes: [UInt8], file: String, isForced: Bool) async throws -> Draft
    {
        guard Settings.isName(name) else {
            throw APIError.invalid("a table's name has 1 to 63 of a-z, 0-9, \"-\", \"_\" and \".\"")
        }
        let checks = LookupChecks(table: name, self.configuration.settings)
        // `any`: `Result(catching:)` knows no narrower type.
        let result: Result<Draft, any Error> = await BlockingWork.run {
            Result { try Self.parse(name, bytes, checks, isForced: isForced) }
        }
        var draft = try result.get()
        draft.head.node = self.nodeName
        draft.head.file = file
        return draft
    }

    private static func parse(
        _ name: String, _ bytes: [UInt8], _ checks: LookupChecks, isForced: Bool
    ) throws -> Draft {
        let text: LookupText
        do {
            text = try LookupText(bytes, checks: checks)
        } catch {
            throw APIError.invalid("line \(error.line): \(error.what)")
        }
        guard !text.isBlank || isForced else {
            throw Self.needsForce("the text is empty, as if its export had failed")
        }
        guard text.pages.allSatisfy({ $0.count <= LookupPage.bytesMax }),
            let table = LookupTable(name: name, pages: text.pages)
        else { throw APIError.invalid("too many rows are very long; divide the table") }
        let pages = text.pages.map { page in
            let digest = Array(SHA256.digest(page).bytes.prefix(LookupPage.digestBytes))
            return LookupPage(name: name, digest: digest, bytes: page)
        }
        var head = LookupHead(name: name)
        head.digests = pages.map(\.digest)
        head.rows = text.rows
        head.warning = text.warnings.first ?? ""
        return Draft(
            head: head, table: table, pages: pages, warnings: text.warnings, openRow: text.openRow,
            isForced: isForced)
    }

    private static func needsForce(_ what: String) -> APIError {
        APIError(.needsForce, "\(what); nothing changed. If that is intended, load it with --force")
    }

    /// Returns nil if the draft would change the table.
    func answerIfUnchanged(_ draft: Draft) async throws -> TableChangeDocument? {
        try await self.node.readBarrier()
        let head = try await self.stored().heads[draft.head.key]
        guard head?.digests == draft.head.digests, head?.warning == draft.head.warning,
            self.directory[draft.head.name] != nil
        else { return nil }
        return TableChangeDocument(draft)
    }

    func store(_ draft: Draft, audit: AuditRow) async throws -> TableChangeDocument {
        for _ in 0..<Self.attemptsMax {
            let before = try await self.stored()
            let old = before.heads.versioned(draft.head.key)
            let answer = try await self.compare(draft, withRows: old?.row.rows ?? 0)
            try await self.put(draft.pages.filter { before.pages[$0.key] == nil })
            let pages = try await self.stored().pages
            let required = draft.pages.compactMap { pages.versioned($0.key) }
            guard required.count == draft.pages.count else { continue }
            var head = draft.head
            head.loadedAt = SystemClock.wallTime()
            var batch = Self.deletions(in: pages, besides: head)
            for page in required { batch.require(page) }
            batch.put(head, if: .unchanged(old))
            guard try await self.node.tables.commitUnlessConflict(batch, audit: audit) else {
                continue
            }
            await self.node.waitUntilPeersApply()
            return answer
        }
        throw NodeError.conflict("others are loading this table at the same time; try again")
    }

    private func compare(_ draft: Draft, withRows rows: Int) async throws -> TableChangeDocument {
        let old = self.directory[draft.head.name]
        let removed = await BlockingWork.run { old?.countOfKeys(missingFrom: draft.table) ?? 0 }
        // Many editors write no final newline, so its absence alone proves nothing.
        if let (key, value) = draft.openRow, !draft.isForced {
            let stored = old?.row(written: key)?.value
            if draft.head.rows < rows || stored != value && stored?.hasPrefix(value) == true {
                throw Self.needsForce(
                    "the text has no final newline, and seems cut off")
            }
        }
        let lost = rows > Self.smallTableRows ? removed : rows - draft.head.rows
        guard 2 * lost <= rows || draft.isForced else {
            throw Self.needsForce("this would remove \(removed) of the table's \(rows) rows")
        }
        var answer = TableChangeDocument(draft)
        answer.isChanged = true
        answer.removed = removed
        answer.added = max(0, draft.head.rows - rows + removed)
        return answer
    }

    private func put(_ pages: [LookupPage]) async throws {
        let bytes = pages.reduce(0) { $0 + $1.bytes.count }
        let room = try await self.node.roomForLookupPages()
        guard bytes <= room else {
            throw APIError(
                .tooLarge,
                "the new rows have \(bytes) bytes, and the smallest node has memory for \(room) "
                    + "beside the old ones; remove a table, or give the nodes more memory")
        }
        try await self.node.tables.putInSlices(pages)
    }

    /// Deletes the table's pages that this head does not list.
    static func deletions(in pages: ResidentRows<LookupPage>, besides head: LookupHead)
        -> TableBatch
    {
        let kept = Set(head.digests)
        var batch = TableBatch()
        for page in pages.all(prefix: head.key)
        where !kept.contains(page.digest) && batch.changes.count < Self.deletionsMax {
            batch.delete(LookupPage.self, page.key)
        }
        return batch
    }

    func remove(_ name: String, audit: AuditRow) async throws -> TableChangeDocument {
        try await self.node.readBarrier()
        let stored = try await self.stored()
        guard name != PagedParts.tableName, let head = stored.heads.versioned(RowKey(name)) else {
            throw Self.notLoaded(name)
        }
        guard !self.configuration.names.contains(name) else {
            throw APIError.invalid("the settings name the table \(name); change them first")
        }
        var batch = Self.deletions(in: stored.pages, besides: LookupHead(name: name))
        batch.delete(head)
        try await self.node.tables.commit(batch, audit: audit)
        var answer = TableChangeDocument()
        answer.name = name
        answer.isChanged = true
        answer.removed = head.row.rows
        return answer
    }
}

extension TableChangeDocument {
    fileprivate init(_ draft: LookupService.Draft) {
        self.init()
        self.name = draft.head.name
        self.rows = draft.head.rows
        self.warnings = draft.warnings
    }
}
