// PostfixNotes.swift - what an import tells about lines that it cannot translate exactly.

final class PostfixNotes {
    enum Kind: String {
        case needless = "not needed"
        case omitted = "not imported"
        case changed
        case moreOpen = "MORE OPEN"
        case weakerTLS = "WEAKER TLS"
    }
    private var notes: [(line: PostfixLine, text: String)] = []

    func add(_ kind: Kind, _ line: PostfixLine, _ reason: String) {
        let place = line.number > 0 ? "\(line.file):\(line.number)" : line.file
        let parts = [place, kind.rawValue, line.subject, reason].filter { !$0.isEmpty }
        self.notes.append((line, Human.safe(parts.joined(separator: ": "))))
    }

    /// By file and line, each once.
    var lines: [String] {
        var seen: Set<String> = []
        return self.notes.sorted { ($0.line.file, $0.line.number) < ($1.line.file, $1.line.number) }
            .map(\.text).filter { seen.insert($0).inserted }
    }
}
