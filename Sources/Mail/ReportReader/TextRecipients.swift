// TextRecipients.swift - extracts the recipients, and the reason for each, from a bounce in prose.
//
// The text of a bounce also mentions addresses that have not failed, such as the sender's or a help
// desk's. So each address is ranked by its place in its line, and only the best rank that occurs is
// used: first the addresses that begin a line, then those after a word such as "to", then a `To:`
// line, and then any other place. The last two ranks yield only one recipient, which is marked as
// uncertain. An address after a word such as "contact" is ignored. The sender's address is used
// only if it begins a line and there is no other candidate.
//
// The reason is the passage about the address that has a reply code, or else the first passage. For
// example, a text has the lines "Please contact help@example.org" and "<ann@example.org>: 550 User
// unknown". The only recipient is ann@example.org, with the reason "550 User unknown".

import SMTP

struct TextRecipients {
    /// How an address stands in its line; the first is the clearest.
    private enum Place: CaseIterable {
        case leading, introduced, summary, elsewhere

        var isClear: Bool { self == .leading || self == .introduced }
    }

    private struct Entry {
        var mention: Mention
        var line: Int
        var place: Place
        var key: String
        /// The address that was forwarded to this one.
        var original: String?
    }

    /// One reason may have this many lines.
    private static let linesMax = 20

    private let lines: [TextLine]
    private var entries: [Entry] = []
    private var entriesByKey: [String: [Int]] = [:]
    /// Addresses that have another role somewhere in the text.
    private var bystanders: Set<String> = []
    /// The first entry of each recipient.
    private var listed: [Entry] = []
    /// Lines that begin another recipient's reason.
    private var starts: Set<Int> = []

    /// - Parameter senders: the sender's addresses, which are used only if the text has no others.
    init(_ lines: [TextLine], senders: [String]) {
        self.lines = lines
        for index in lines.indices { self.read(line: index) }
        let senders = Set(senders.map(ReportedRecipient.key))
        let others = self.entries.filter { entry in
            !senders.contains(entry.key)
                && (entry.place.isClear || !self.bystanders.contains(entry.key))
        }
        let choices =
            Place.allCases.map { place in others.filter { $0.place == place } }
            + [self.entries.filter { $0.place == .leading }]
        guard let chosen = choices.first(where: { !$0.isEmpty }) else { return }
        var seen = Set<String>()
        // A line that is indented further continues a reason.
        let indent = lines[chosen[0].line].indent
        for entry in chosen where entry.place != .leading || lines[entry.line].indent <= indent {
            if entry.place == .leading { self.starts.insert(entry.line) }
            if seen.insert(entry.key).inserted { self.listed.append(entry) }
        }
        let limit = chosen[0].place.isClear ? ReportReading.Limit.recipients : 1
        self.listed = Array(self.listed.prefix(limit))
    }

    private mutating func read(line index: Int) {
        let line = self.lines[index]
        var done = line.startIndex
        for mention in Mention.all(in: line) {
            let before = line[done..<mention.range.lowerBound].suffix(200)
            let isFirst = done == line.startIndex
            done = mention.range.upperBound
            let isOrigin = Vocabulary.forwarding.occurs(in: before)
            if isOrigin, let last = self.entries.indices.last {
                self.entries[last].original = mention.address
                continue
            }
            let key = ReportedRecipient.key(mention.address)
            guard
                let place = isOrigin
                    ? .elsewhere : self.place(after: before, isFirst: isFirst, line: index)
            else {
                self.bystanders.insert(key)
                continue
            }
            self.entriesByKey[key, default: []].append(self.entries.count)
            self.entries.append(Entry(mention: mention, line: index, place: place, key: key))
        }
    }

    /// Returns nil if the address has another role, such as the sender or somebody to ask.
    private func place(after before: TextLine, isFirst: Bool, line: Int) -> Place? {
        let words = before.split { !Syntax.isAlphanumeric($0) && $0 < 0x80 }
        if isFirst, words.allSatisfy({ $0.allSatisfy(Syntax.isDigit) }) {
            // A sentence may have been wrapped before the address.
            let above: TextLine = line > 0 ? self.lines[line - 1].suffix(12) : []
            let isWrapped = above.last.map(Syntax.isAlphanumeric) ?? false
            return isWrapped && Vocabulary.otherRole.occurs(in: above) ? nil : .leading
        }
        guard let last = words.last else { return .elsewhere }
        let label = before[words[max(0, words.count - 2)].startIndex...]
        if Vocabulary.otherRole.occurs(in: label) || Vocabulary.advice.occurs(in: before) {
            return nil
        }
        // "To:" alone belongs to a summary of the message, whose header need not name its envelope.
        guard Vocabulary.recipientRole.occurs(in: last) else { return .elsewhere }
        return isFirst && words.count == 1 && last.count == 2 ? .summary : .introduced
    }

    func recipients(kind: ReportReading.Kind) -> [ReportedRecipient] {
        self.listed.map { entry in
            var recipient = ReportedRecipient(
                address: entry.original ?? entry.mention.address, kind: kind)
            recipient.setFinalAddress(entry.mention.address)
            recipient.explain(
                by: self.reason(for: entry.mention.address, isOnly: self.listed.count == 1))
            recipient.isCertain = entry.place.isClear
            return recipient
        }
    }

    /// The passage about `address` that has a code, or else the first.
    ///
    /// - Parameter isOnly: there is no other recipient, so any code in the text is about this one.
    func reason(for address: String, isOnly: Bool) -> TextLine {
        let entries = self.entriesByKey[ReportedRecipient.key(address)] ?? []
        let passages = entries.prefix(4).map { self.entries[$0] }.filter { $0.place != .summary }
            .map(self.passage)
        if let coded = passages.first(where: { !Codes(in: $0).isEmpty }) { return coded }
        if isOnly, let line = self.lines.firstIndex(where: { !Codes(in: $0).isEmpty }) {
            return self.passage(self.lines[line], after: line)
        }
        return passages.first { !$0.isEmpty } ?? []
    }

    /// All lines of the reply that begins so, if the text has a transcript of the session.
    func wholeReply(beginning first: TextLine) -> TextLine? {
        let bare = self.lines.lazy.map { $0.trimmed.drop { "< ".utf8.contains($0) } }
        guard let start = bare.firstIndex(of: first) else { return nil }
        var reply: [UInt8] = []
        for line in bare[start...] {
            guard line.starts(with: first.prefix(3)),
                reply.count + line.count < ReportReading.Limit.diagnosticBytes
            else { return nil }
            reply += line + [UInt8(ascii: " ")]
            if line.dropFirst(3).first != UInt8(ascii: "-") { return reply[...] }
        }
        return nil
    }

    private func passage(of entry: Entry) -> TextLine {
        let line = self.lines[entry.line]
        // Sendmail puts the reply's code before the address.
        let before = line[..<entry.mention.range.lowerBound]
        guard entry.place == .leading, !before.contains(where: Syntax.isDigit) else {
            return self.passage(line, after: entry.line)
        }
        let rest = line[entry.mention.range.upperBound...].drop { " \t>\":.".utf8.contains($0) }
        return self.passage(rest, after: entry.line)
    }

    /// Returns the text up to an empty line, the next recipient, or the announcement of the copy.
    private func passage(_ first: TextLine, after line: Int) -> TextLine {
        let limit = 2 * ReportReading.Limit.diagnosticBytes
        var text = Array(first.trimmed.prefix(limit))
        for next in self.lines.indices.dropFirst(line + 1).prefix(Self.linesMax) {
            let more = self.lines[next].prefix(limit).trimmed
            if self.starts.contains(next) || more.isEmpty && !text.isEmpty || text.count > limit {
                break
            }
            if more.starts(with: "--".utf8), Vocabulary.copy.occurs(in: more) { break }
            text += text.isEmpty ? more : [0x20] + more
        }
        return text[...]
    }
}
