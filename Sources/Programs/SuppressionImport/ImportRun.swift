// ImportRun.swift - takes the rows of one export to the node, and counts what becomes of them.

package import CommandIO
import MailQueue
import Primitives

package struct ImportRun {
    private static let rowsBetweenProgress = 1000

    package private(set) var counts = ImportedDocument()
    /// For the operator, after the result.
    package private(set) var notes: [String] = []

    private let file: String
    /// Replaces the reasons of the rows.
    private let reason: String?
    private let takesAllRows: Bool
    private let terminal: Terminal
    private let now: WallTime
    /// Nil in a dry run.
    private var upload: ImportUpload?
    private var progress: ProgressBar
    private var firstUndated = ""

    package init(
        file: String, reason: String?, takesAllRows: Bool, upload: ImportUpload?,
        _ terminal: Terminal
    ) {
        self.file = file
        self.reason = reason
        self.takesAllRows = takesAllRows
        self.upload = upload
        self.terminal = terminal
        self.now = WallTime(milliseconds: terminal.now())
        self.progress = ProgressBar(terminal)
    }

    package mutating func read(_ text: ExportText, column: String?) throws(CommandFailure) {
        if JSONExport.recognizes(text) {
            try self.read(JSONExport(text, column: column))
        } else {
            try self.read(try TableExport(text, column: column))
        }
    }

    private mutating func read(_ export: consuming some ExportReader) throws(CommandFailure) {
        defer { self.progress.clear() }
        var rows = 0
        do throws(CommandFailure) {
            while let row = try self.nextRow(of: &export) {
                if rows % Self.rowsBetweenProgress == 0 {
                    self.progress.show(export.text.share, "\(Human.count(rows)) rows")
                }
                rows += 1
                try self.add(row)
            }
            try self.upload?.flush()
        } catch {
            guard let done = self.upload?.done, done > 0 else { throw error }
            throw CommandFailure(
                error.status,
                "\(error.message); the first \(Human.count(done)) addresses are done, and it is "
                    + "safe to repeat the command")
        }
        self.counts.changed = self.upload?.changed ?? 0
        self.writeNotes(signOfMore: export.signOfMore)
    }

    /// The rows before a fault in the file are good, so they are sent.
    private mutating func nextRow(
        of export: inout some ExportReader
    ) throws(CommandFailure) -> ExportRow? {
        do {
            return try export.next()
        } catch {
            try self.upload?.flush()
            throw error
        }
    }

    private mutating func add(_ row: ExportRow) throws(CommandFailure) {
        if let fault = row.fault { return self.skip(row, fault) }
        switch self.takesAllRows ? .suppress : row.verdict {
        case .suppress: break
        case .active:
            self.counts.active += 1
            return
        case .unclear(let why): return self.skip(row, "\(why); --all-rows adds every row")
        }
        guard !row.address.isEmpty else { return self.skip(row, "the row has no address") }
        let since = ExportTime.read(row.time, now: self.now)
        let reason = self.reason ?? Self.shortened(row.reason)
        for text in AddressCell.parts(of: row.address) {
            guard let address = AddressCell.address(in: text) else {
                self.skip(row, "\(text.prefix(300)) is not an address")
                continue
            }
            self.counts.addresses += 1
            if since == nil, !row.time.isEmpty {
                if self.counts.undated == 0 { self.firstUndated = "\(row.line): \(row.time)" }
                self.counts.undated += 1
            }
            try self.upload?.add(address, reason: reason, since: since)
        }
    }

    private mutating func skip(_ row: ExportRow, _ why: String) {
        self.counts.bad += 1
        self.progress.clear()
        self.terminal.tell(Human.safe("\(self.file):\(row.line): \(why)", limit: 600))
    }

    /// One line that the list can hold.
    private static func shortened(_ reason: String) -> String {
        var (text, followsSpace) = ("", false)
        for scalar in reason.unicodeScalars {
            let isSpace = scalar.value <= 0x20
            defer { followsSpace = isSpace }
            guard text.utf8.count + UTF8.width(scalar) <= Suppression.reasonBytesMax else { break }
            if !isSpace || !followsSpace { text.unicodeScalars.append(isSpace ? " " : scalar) }
        }
        return text
    }

    private mutating func writeNotes(signOfMore: String?) {
        let counts = self.counts
        if self.upload != nil, counts.addresses > counts.changed {
            self.notes.append("already listed: \(Human.count(counts.addresses - counts.changed))")
        }
        if counts.active > 0 {
            self.notes.append(
                "left out as subscribed or active: \(Human.count(counts.active)) "
                    + "(--all-rows adds every row)")
        }
        if counts.undated > 0 {
            self.notes.append(
                "dated today, since the time is unreadable or in the future: "
                    + "\(Human.count(counts.undated)) (line \(Human.safe(self.firstUndated)); "
                    + "write it like 2026-03-02 22:00)")
        }
        if self.upload?.hasDroppedTimes == true {
            self.notes.append(
                "all are dated today, since the list keeps no other times before "
                    + "`posthouse cluster finalize`")
        }
        if let signOfMore {
            self.notes.append("the export seems incomplete: \(signOfMore); import all its pages")
        }
    }
}
