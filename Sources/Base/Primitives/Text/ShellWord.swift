// ShellWord.swift - quotes users' text for a command that a message suggests.

/// `text` as one word for a POSIX shell, quoted only if it must be.
package func shellWord(_ text: String) -> String {
    let isPlain = text.allSatisfy { $0.isLetter || $0.isNumber || "@.:/_+-".contains($0) }
    if isPlain && !text.isEmpty { return text }
    return "'" + text.unicodeScalars.map { $0 == "'" ? "'\\''" : String($0) }.joined() + "'"
}
