// Variables.swift - reads an environment variable as its author meant it.

extension Terminal {
    /// Docker's env files keep quotes, and a secret that was made from a file keeps its line end.
    ///
    /// - Returns: the value without them; nil if it is unset or empty.
    package func variable(_ name: String, keepsBlanks: Bool = false) -> String? {
        guard var text = self.environment(name)?[...] else { return nil }
        func isPadding(_ character: Character?) -> Bool {
            (keepsBlanks ? character?.isNewline : character?.isWhitespace) == true
        }
        while isPadding(text.last) { text.removeLast() }
        while isPadding(text.first) { text.removeFirst() }
        if text.count > 1, text.first == text.last, text.first == "\"" || text.first == "'" {
            text = text.dropFirst().dropLast()
        }
        return text.isEmpty ? nil : String(text)
    }
}
