// ImportRun.swift - takes the rows of one export to the node, and counts what becomes of them.

import API
package import CommandIO
import Primitives
import QueueModel
import SMTP

package struct ImportRun {
    private static let rowsBetweenProgress = 1000

    package private(set) var counts = ImportedDocument()
    /// For the operator, after the result.
    package private(set) var notes: [String] = []

    private let file: String
    /// Replaces the reasons of the rows.
    private let reason: String?
    /// Replaces their lists.
    private let list: String?
    private let takesAllRows: Bool
    private let terminal: Terminal
    private let now: WallTime
    /// Nil in a dry run.
    private var upload: ImportUpload?
    private var progress: ProgressBar
    private var firstUndated = ""
    /// Rows of another program that are kept to the list which they name.
    private var listed = 0
    /// Stands for the rows and the options, so that a repeated command continues the same import.
    private var digest: UInt64 = 0xCBF2_9CE4_8422_2325

    package init(
        file: String, reason: String?, list: String?, takesAllRows: Bool, upload: ImportUpload?,
        _ terminal: Terminal
    ) {
        self.file = file
        self.reason = reason
        self.list = list
        self.takesAllRows = takesAllRows
        self.upload = upload
        self.terminal = terminal
        self.now = terminal.wallTime
        self.progress = ProgressBar(terminal)
    }

    /// Reads the file twice: first to see whether it is understood, and then to send it.
    package mutating func read(_ source: ExportSource, rules: ColumnRules) throws(CommandFailure) {
        var rules = rules
        let survey = try self.survey(Self.reader(of: source, rules))
        if !self.takesAllRows {
            let mayAsk = self.terminal.isInteractive && self.file != "-"
            try survey.settle(&rules, self.terminal, mayAsk: mayAsk)
        }
        let answers = rules.stopping.map { "\($0.key)\($0.value.sorted())" }.sorted()
        self.mix("\(answers) \(self.list ?? "") \(self.takesAllRows)")
        let importID = String(self.digest >> 16 | 1 << 47, radix: 16)
        self.upload?.mark(as: importID)
        source.rewind()
        try self.send(Self.reader(of: source, rules))
    }

    /// `any`: the file decides, and one call for each row costs little.
    private static func reader(of source: ExportSource, _ rules: ColumnRules) throws(CommandFailure)
        -> any ExportReader
    {
        let text = try ExportText(source)
        if JSONExport.recognizes(text) { return JSONExport(text, rules: rules) }
        return try TableExport(text, rules: rules)
    }

    /// FNV-1a.
    private mutating func mix(_ text: String) {
        for byte in text.utf8 { self.digest = (self.digest ^ UInt64(byte)) &* 0x100_0000_01B3 }
    }

    private mutating func survey(_ reader: any ExportReader) throws(CommandFailure) -> ColumnSurvey
    {
        defer { self.progress.clear() }
        var export = reader
        var survey = ColumnSurvey()
        var rows = 0
        do {
            while let row = try export.next() {
                rows += 1
                if rows % Self.rowsBetweenProgress == 0 {
                    self.progress.show(export.text.share, "checking the columns")
                }
                survey.add(row)
                self.mix("\(row.address)\n\(row.verdict == .suppress)\n\(row.list ?? "")\n")
                self.mix("\(row.cause?.label ?? "")\n\(row.reason)\n\(row.time)\n\(row.expires)\n")
                for (_, value) in row.unknownCells { self.mix("\(value)\n") }
            }
        } catch {
            // The second reading names a fault of the text, after it has sent the rows before it.
            guard error.status == .badData else { throw error }
        }
        return survey
    }

    /// Nil if there is nothing that could be undone.
    private var undoAdvice: String? {
        guard let upload, upload.changed > 0, let id = upload.blank.importID else { return nil }
        let account = upload.blank.account.map { " --account \(Human.safe($0))" } ?? ""
        return "to undo this: posthouse suppress remove --import \(id)\(account)"
    }

    private mutating func send(_ reader: any ExportReader) throws(CommandFailure) {
        var export = reader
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
                    + "safe to repeat the command" + (self.undoAdvice.map { "; \($0)" } ?? ""))
        }
        self.counts.changed = self.upload?.changed ?? 0
        self.writeNotes(signOfMore: export.signOfMore)
        if let line = export.text.firstLineInCodePage {
            self.notes.append(
                "line \(line) is not UTF-8, so such text was read as Windows-1252; if the file has "
                    + "another encoding, save it as CSV in UTF-8")
        }
        guard let advice = self.undoAdvice else { return }
        self.counts.importID = self.upload?.blank.importID
        self.notes.append(advice)
    }

    /// The rows before a fault in the file are good, so they are sent.
    private mutating func nextRow(
        of export: inout any ExportReader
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
        case .unclear(let why): return self.skip(row, "\(why); see --stop-if and --all-rows")
        }
        guard !row.address.isEmpty else { return self.skip(row, "the row has no address") }
        var entry = self.entry(of: row)
        if let list = entry.list {
            guard SuppressionScope(text: list) != nil else {
                return self.skip(
                    row, "\(list.prefix(80)) is no name of a list; give --list or --ignore list")
            }
            if !row.isOwn { self.listed += 1 }
        }
        // A row that was changed to another list or cause is no longer a complaint's entry.
        if entry.list == "*", row.cause == .complaint, !row.fromHash.isEmpty {
            guard AuthorHash(text: row.fromHash) != nil else {
                return self.skip(row, "from_hash is damaged; empty it to stop all bulk mail")
            }
            entry.fromHash = row.fromHash
        }
        if row.isOwn, !row.expires.isEmpty {
            guard let expiry = ExportTime.read(row.expires, now: ExportTime.latest) else {
                return self.skip(row, "write the expiry like 2026-03-02 22:00")
            }
            entry.expires = expiry.rfc3339
        }
        for text in AddressCell.parts(of: row.address) {
            guard let address = AddressCell.address(in: text) else {
                let flaw = SavedText.flaw(in: text).map { ", since it \($0.what); \($0.remedy)" }
                self.skip(row, "\(text.prefix(300)) is not an address\(flaw ?? "")")
                continue
            }
            self.counts.addresses += 1
            if entry.since == nil, !row.time.isEmpty {
                if self.counts.undated == 0 { self.firstUndated = "\(row.line): \(row.time)" }
                self.counts.undated += 1
            }
            entry.address = address
            try self.upload?.add(entry)
        }
    }

    private func entry(of row: ExportRow) -> SuppressionRequest.Entry {
        var entry = SuppressionRequest.Entry()
        let exact = row.isOwn ? WallTime(rfc3339: row.time) : nil
        entry.since = (exact ?? ExportTime.read(row.time, now: self.now))?.rfc3339
        let isWhole = row.isOwn && row.reason.utf8.count <= Suppression.reasonBytesMax
        entry.reason = self.reason ?? (isWhole ? row.reason : Self.shortened(row.reason))
        entry.cause = (row.cause == .operatorEntry ? SuppressionCause.manual : row.cause)?.label
        if row.isOwn, row.isAutomatic { entry.isAutomatic = true }
        // Another program names the list whose mail has bounced, but the mailbox is gone for all.
        if self.list == nil, row.list?.isEmpty == false, row.isOwn || row.cause != .bounce {
            entry.list = row.list
        }
        return entry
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
        if self.listed > 0 {
            self.notes.append(
                "stopped only for the list in their row: \(Human.count(self.listed)) "
                    + "(your mail must name that list; --list '*' stops all bulk mail)")
        }
        if counts.undated > 0 {
            self.notes.append(
                "dated today, since the time is unreadable or in the future: "
                    + "\(Human.count(counts.undated)) (line \(Human.safe(self.firstUndated)); "
                    + "write it like 2026-03-02 22:00)")
        }
        if let signOfMore {
            self.notes.append("the export seems incomplete: \(signOfMore); import all its pages")
        }
    }
}
