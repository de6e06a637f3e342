// PostfixNotes.swift - what an import tells about lines that it cannot translate exactly.

import CommandIO
package import Primitives

package final class PostfixNotes {
    /// The gravest first.
    enum Kind: String, CaseIterable {
        /// Mail that Postfix passed may be refused, or wait.
        case stopsMail = "STOPS MAIL"
        /// Mail may be accepted or sent that Postfix refused or kept.
        case moreOpen = "MORE OPEN"
        /// Mail may reach another host or mailbox, or leave from another address.
        case otherRoute = "OTHER ROUTE"
        /// The import cannot tell, so it may be any of the above.
        case unknown = "UNKNOWN"
        case weakerTLS = "WEAKER TLS"
        /// It is left out, and is not known to be without effect on mail.
        case omitted = "NOT IMPORTED"
        /// The same mail reaches the same people, though perhaps at another time.
        case changed
        case needless = "not needed"

        /// Whether it is grave: it may change who may send, where mail goes, or what arrives.
        var changesMailFlow: Bool { self != .changed && self != .needless }
    }
    private struct Note {
        var kind: Kind
        var line: PostfixLine
        var reason: String

        var text: String {
            let place = self.line.file + (self.line.number > 0 ? ":\(self.line.number)" : "")
            let parts = [place, self.kind.rawValue, self.line.subject, self.reason]
            return Human.safe(parts.filter { !$0.isEmpty }.joined(separator: ": "))
        }
    }
    private var notes: [Note] = []
    private var seen: Set<String> = []

    func add(_ kind: Kind, _ line: PostfixLine, _ reason: String) {
        let note = Note(kind: kind, line: line, reason: reason)
        if self.seen.insert(note.text).inserted { self.notes.append(note) }
    }

    /// By consequence, then by file and line.
    private var sorted: [Note] {
        Kind.allCases.flatMap { kind in
            self.notes.filter { $0.kind == kind }
                .sorted { ($0.line.file, $0.line.number) < ($1.line.file, $1.line.number) }
        }
    }

    /// The last line sums them up.
    ///
    /// - Parameter all: false only counts the harmless notes.
    package func lines(all: Bool) -> [String] {
        let weighty = self.notes.count(where: \.kind.changesMailFlow)
        let hidden = all ? 0 : self.notes.count { $0.kind == .needless }
        let summary =
            "notes that may change who may send or where mail goes: \(weighty)"
            + (hidden > 0 ? "; harmless lines, which --all lists: \(hidden)" : "")
        return self.sorted.filter { all || $0.kind != .needless }.map(\.text) + [summary]
    }

    package var json: JSON {
        .list(
            self.sorted.map {
                [
                    "file": JSON($0.line.file),
                    "line": $0.line.number > 0 ? JSON($0.line.number) : .null,
                    "mark": JSON($0.kind.rawValue.lowercased().replacing(" ", with: "_")),
                    "changes_mail_flow": .flag($0.kind.changesMailFlow),
                    "subject": JSON($0.line.subject), "text": JSON($0.reason),
                ]
            })
    }
}
