// OtherAddresses.swift - finds the addresses in the columns that a command does not take.
//
// An address book has "E-mail" and "E-mail 2". To take only the first column would leave half of
// the job undone. To take both would be a guess, because the second may name somebody else. So the
// command changes nothing until the operator has named the columns.
//
// Never     asks about a column of senders or staff, about text that only quotes an address, or
//           about a cell that repeats the row's own address.
// Limits    `columnsMax`.

import CommandIO

typealias TitledCell = (title: String, text: String)

struct OtherAddresses {
    /// A message names no more columns.
    private static let columnsMax = 20

    /// The titles of the columns that are taken.
    private var taken: [String] = []
    /// Each with the first line in which it has a further address.
    private var found: [(title: String, line: Int)] = []

    mutating func add(taken cells: [TitledCell], others: [TitledCell], line: Int) {
        for (title, _) in cells where !title.isEmpty && !self.taken.contains(title) {
            if self.taken.count < Self.columnsMax { self.taken.append(title) }
        }
        for (title, text) in others where self.found.count < Self.columnsMax {
            guard !self.found.contains(where: { $0.title == title }), !Self.holdsText(title),
                !cells.contains(where: { $0.text == text })
            else { continue }
            let own = cells.flatMap { Self.addresses(in: $0.text) }
            if Self.addresses(in: text).contains(where: { !own.contains($0) }) {
                self.found.append((title, line))
            }
        }
    }

    /// Fails if the operator has yet to choose. Otherwise it names the columns that are left out.
    func settle(_ rules: ColumnRules, _ terminal: Terminal) throws(CommandFailure) {
        let names = self.taken.map { ExportField.normalized($0) }
        let hasAllNames = (1..<Self.columnsMax).contains(names.count)
        for column in rules.addresses where hasAllNames && Int(column) == nil {
            guard names.contains(ExportField.normalized(column)) else {
                throw TableLayout.absence(of: column)
            }
        }
        let open = self.found.filter { rules.rule(for: $0.title) == nil }
        let unclear = open.filter { !Self.namesSomebodyElse($0.title) }
        guard unclear.isEmpty || !rules.addresses.isEmpty else {
            let places = unclear.map { "the column \"\(Human.safe($0.title))\" (line \($0.line))" }
            throw CommandFailure(
                .badData,
                "nothing changed, because further addresses are in "
                    + "\(places.joined(separator: " and ")); name each column to take: "
                    + "\(Self.options(self.taken + unclear.map(\.title))), or only "
                    + Self.options(self.taken))
        }
        for (title, _) in open {
            terminal.tell("left out: the addresses in the column \"\(Human.safe(title))\"")
        }
    }

    /// Whether the column has the senders of mail, or the staff who look after a record.
    static func namesSomebodyElse(_ title: String) -> Bool {
        var name = ExportField.normalized(title)[...]
        for ending in ["address", "email", "'s"] where name.hasSuffix(ending) {
            name = name.dropLast(ending.count)
        }
        return Self.otherPeople.contains(String(name))
    }

    private static func holdsText(_ title: String) -> Bool {
        if let field = ExportField(title: title) { return field.addressRank == nil }
        return Self.texts.contains(ExportField.normalized(title))
    }

    /// In lower case. A cell that is mostly other words only quotes an address, and has none.
    private static func addresses(in text: String) -> [String] {
        let whole = AddressCell.parts(of: text).map(Self.address)
        if !whole.contains(nil) { return whole.compactMap { $0 } }
        let words = text.split { $0.isWhitespace || ",;:|()[]\"".contains($0) }
        let found = words.compactMap { Self.address(String($0)) }
        return 2 * found.count >= words.count ? found : []
    }

    /// `https://video.example/@jo.doe` and `jo@work` are no mail addresses.
    private static func address(_ text: String) -> String? {
        guard let address = AddressCell.address(in: text), !address.contains("/"),
            address.split(separator: "@").last?.contains(".") == true
        else { return nil }
        return address.lowercased()
    }

    private static func options(_ titles: [String]) -> String {
        titles.map { "--column '\(Human.safe($0).replacing("'", with: #"'\''"#))'" }
            .joined(separator: " ")
    }

    private static let otherPeople: Set<String> = [
        "from", "mailfrom", "envelopefrom", "headerfrom", "sender", "envelopesender", "sentby",
        "replyto", "returnpath", "owner", "accountowner", "contactowner", "leadowner",
        "recordowner", "manager", "accountmanager", "assignedto", "createdby", "modifiedby",
        "lastmodifiedby", "updatedby", "addedby",
    ]
    /// Beside those that `ExportField` knows.
    private static let texts: Set<String> = [
        "messageid", "smtpid", "originalmessageid", "diagnostic", "diagnosticcode", "diag",
        "response", "smtpresponse", "message", "errormessage", "bouncereason", "content",
    ]
}
