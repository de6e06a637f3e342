// JSONExport.swift - the rows in what a provider's API or the AWS command line has printed.
//
// Takes     any number of JSON values, one after another: pages of an answer, or JSON Lines.
// Gives     a row for each object with an address, and for each text in a list. It finds them in
//           lists and objects of any name, so it needs to know no provider.
// Never     holds more than one row: `JSON.parse` would need the whole document in memory.

import CommandIO

struct JSONExport: ExportReader {
    static let depthMax = 16
    /// Lists beside the rows.
    private static let ignoredMembers: Set = ["links", "paging", "metadata", "responsemetadata"]
    /// In the output of `suppress list`, these rows belong to other lists than the rest.
    private static let otherListsMember = "accountsuppressions"

    private(set) var text: ExportText
    private let columns: [String]
    private let rules: ColumnRules
    /// The bytes that close the open lists and objects.
    private var closers: [UInt8] = []
    /// While the rows of `otherListsMember` are skipped: the number of `closers` outside it.
    private var skippedDepth: Int?
    private var hasSeenList = false, hasNextPage = false
    private var rowCount = 0, announcedCount = 0

    init(_ text: ExportText, rules: ColumnRules) {
        self.rules = rules
        (self.text, self.columns) = (text, rules.addresses.map { ExportField.normalized($0) })
    }

    /// A title such as `[Bounces]` is no list.
    static func recognizes(_ text: ExportText) -> Bool {
        var signs = text.bytes[text.start..<text.limit].lazy.filter { $0 > 0x20 }.makeIterator()
        guard let first = signs.next(), let second = signs.next() else { return false }
        return first == .openObject && "\"}".utf8.contains(second)
            || first == .openList && "\"{[]".utf8.contains(second)
    }

    var signOfMore: String? {
        if self.hasNextPage { return "its last page names a next one" }
        return self.announcedCount > self.rowCount
            ? "it announces \(Human.count(self.announcedCount)) rows" : nil
    }

    mutating func next() throws(CommandFailure) -> ExportRow? {
        while try self.skipGap() {
            let byte = self.text.bytes[self.text.start]
            if byte == self.closers.last {
                self.closers.removeLast()
                if self.closers.count == self.skippedDepth { self.skippedDepth = nil }
                try self.text.consume(upTo: self.text.start + 1)
            } else if let row = self.closers.last == .closeObject
                ? try self.member() : try self.value(isMember: false),
                self.skippedDepth == nil
            {
                self.rowCount += 1
                return row
            }
        }
        guard self.closers.isEmpty else { throw self.text.failure("the JSON is cut short") }
        guard self.hasSeenList || self.rowCount > 0 else {
            throw CommandFailure(.badData, "the list holds no address")
        }
        return nil
    }

    private var rest: JSONScanner {
        JSONScanner(self.text.bytes[self.text.start..<self.text.limit])
    }

    /// Returns whether anything follows.
    private mutating func skipGap() throws(CommandFailure) -> Bool {
        while case let end = self.rest.afterGap, end > self.text.start {
            try self.text.consume(upTo: end)
        }
        return !self.text.isAtEnd
    }

    /// Reads the next field of an object that is not a row.
    private mutating func member() throws(CommandFailure) -> ExportRow? {
        guard let (title, end) = self.rest.name else { throw self.broken }
        let name = ExportField.normalized(title)
        // The object was taken for a page only because its end could not be found.
        guard self.addressRank(of: title) == nil else { throw self.broken }
        try self.text.consume(upTo: end)
        guard try self.skipGap() else { return nil }
        if self.rest.isAtContainer, !Self.ignoredMembers.contains(name) {
            if name == Self.otherListsMember, self.text.bytes[self.text.start] == .openList {
                self.skippedDepth = self.skippedDepth ?? self.closers.count
            }
            return try self.value(isMember: true)
        }
        guard let end = self.rest.afterValue else { throw self.broken }
        let value = JSONScanner.text(of: self.text.bytes[self.text.start..<end]) ?? ""
        if name == "nexttoken" { self.hasNextPage = !value.isEmpty }
        if name == "totalitems" || name == "totalcount" { self.announcedCount = Int(value) ?? 0 }
        try self.text.consume(upTo: end)
        return nil
    }

    private mutating func value(isMember: Bool) throws(CommandFailure) -> ExportRow? {
        let (line, first) = (self.text.line, self.text.bytes[self.text.start])
        if first == .openObject, let (row, end) = self.objectRow(isMember: isMember) {
            try self.text.consume(upTo: end)
            return row
        }
        guard self.rest.isAtContainer else {
            guard let end = self.rest.afterValue,
                let text = JSONScanner.text(of: self.text.bytes[self.text.start..<end])
            else { throw self.broken }
            try self.text.consume(upTo: end)
            return ExportRow(line: line, addressCells: [("", text)])
        }
        guard self.closers.count < Self.depthMax else {
            throw self.text.failure("the JSON is nested deeper than \(Self.depthMax) levels")
        }
        if first == .openObject, !isMember { self.hasNextPage = false }
        if first == .openList { self.hasSeenList = true }
        self.closers.append(first == .openList ? .closeList : .closeObject)
        try self.text.consume(upTo: self.text.start + 1)
        return nil
    }

    /// Nil if the object may hold rows instead of being one.
    private func objectRow(isMember: Bool) -> (ExportRow, end: Int)? {
        guard let (members, end) = self.rest.object else { return nil }
        var (row, best) = (ExportRow(line: self.text.line), Int.max)
        for (title, bytes) in members {
            let (rank, field) = (self.addressRank(of: title), ExportField(title: title))
            let list = JSONScanner(bytes).addressList
            guard list != nil || !JSONScanner(bytes).isAtContainer else { continue }
            guard let value = list ?? JSONScanner.text(of: bytes) else {
                guard rank != nil || field != nil else { continue }
                row.fault = "the value of \(title) is not valid JSON"
                continue
            }
            if let rank, rank < best {
                row.otherCells += row.addressCells
                (row.addressCells, best) = ([(title, value)], rank)
            } else if rank != nil, !self.columns.isEmpty {
                row.addressCells.append((title, value))
            } else if TableLayout.hasAt(value) {
                row.otherCells.append((title, value))
            }
            if rank == nil, list == nil {
                row.take(value, titled: title, as: field, by: self.rules)
            }
        }
        if let scope = UnsubscribeScope(ofExportWith: members.map { $0.name }) {
            row.markAsUnsubscribe(scope)
        }
        row.finish(by: self.rules)
        let isPage = isMember || members.contains { JSONScanner($0.value).isAtContainer }
        return best == .max && row.fault == nil && isPage ? nil : (row, end)
    }

    private func addressRank(of title: String) -> Int? {
        guard !self.columns.isEmpty else { return ExportField(title: title)?.addressRank }
        return self.columns.contains(ExportField.normalized(title)) ? 0 : nil
    }

    private var broken: CommandFailure {
        self.text.failure("the JSON is broken or cut short here, or \(ExportText.tooLong)")
    }
}
