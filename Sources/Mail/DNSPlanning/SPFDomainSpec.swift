// SPFDomainSpec.swift - a name in an SPF term, which may have macros.
//
// A macro makes the name depend on the mail. For the client 192.0.2.7, `%{ir}.allow.example.com`
// becomes `7.2.0.192.allow.example.com`.
//
// Standard  RFC 7208 §7.1 (syntax), §7.3 (expansion).

struct SPFDomainSpec {
    /// What a macro stands for. The standard's other letters may occur only in explanations.
    enum Letter: Character {
        case sender = "s"
        case localPart = "l"
        case senderDomain = "o"
        case domain = "d"
        case address = "i"
        case reverseName = "p"
        case family = "v"
        case helo = "h"
    }

    private struct Macro {
        private let letter: Letter
        private let isEscaped: Bool
        private let partsMax: Int
        private let isReversed: Bool
        private let delimiters: Substring

        /// - Parameter text: what stands between the braces.
        init?(_ text: Substring) {
            guard let first = text.first, let letter = first.lowercased().first.flatMap(Letter.init)
            else { return nil }
            let digits = text.dropFirst().prefix(while: \.isNumber)
            let rest = text[digits.endIndex...]
            self.letter = letter
            self.isEscaped = first.isUppercase
            self.partsMax = Int(digits) ?? .max
            self.isReversed = rest.prefix(1).lowercased() == "r"
            self.delimiters = rest.dropFirst(self.isReversed ? 1 : 0)
            guard self.partsMax > 0, self.delimiters.allSatisfy(".-+,/_=".contains) else {
                return nil
            }
        }

        func expanded<Failure>(_ value: (Letter) throws(Failure) -> String) throws(Failure)
            -> String
        {
            let delimiters = self.delimiters.isEmpty ? "." : self.delimiters
            var parts = try value(self.letter)
                .split(omittingEmptySubsequences: false, whereSeparator: delimiters.contains)
            if self.isReversed { parts.reverse() }
            let text = parts.suffix(self.partsMax).joined(separator: ".")
            return self.isEscaped ? text.utf8.map(Self.escaped).joined() : text
        }

        private static func escaped(_ byte: UInt8) -> String {
            let plain = Character(Unicode.Scalar(byte))
            if plain.isASCII, plain.isLetter || plain.isNumber || "-._~".contains(plain) {
                return String(plain)
            }
            return (byte < 16 ? "%0" : "%") + String(byte, radix: 16)
        }
    }

    private enum Piece {
        case literal(Substring)
        case escape(String)
        case macro(Macro)
    }

    private static let nameBytesMax = 253
    private static let escapes: [Substring: String] = ["%%": "%", "%_": " ", "%-": "%20"]

    private let pieces: [Piece]

    /// - Parameter text: printable ASCII. It must end with a macro or a top-level domain.
    init?(_ text: Substring) {
        guard let pieces = Self.pieces(of: text), let last = pieces.last else { return nil }
        if case .literal(let end) = last, !Self.hasTopLabel(end) { return nil }
        self.pieces = pieces
    }

    /// The name in lower case and without a final dot; nil if it has macros.
    var fixedName: String? {
        guard self.pieces.count == 1, case .literal(let name) = self.pieces[0] else { return nil }
        return Self.normalized(name)
    }

    /// Whether the macros of a text are well-formed, although the text need not be a name.
    static func isMacroString(_ text: Substring) -> Bool { Self.pieces(of: text) != nil }

    /// Returns the name in lower case and without a final dot. A name that is too long loses its
    /// first labels.
    func expanded<Failure>(_ value: (Letter) throws(Failure) -> String) throws(Failure) -> String {
        var text = ""
        // A stranger's record may have thousands of macros, so those that are cut off are skipped.
        for piece in self.pieces.reversed() where text.utf8.count <= Self.nameBytesMax + 1 {
            switch piece {
            case .literal(let literal): text = literal + text
            case .escape(let escape): text = escape + text
            case .macro(let macro): text = try macro.expanded(value) + text
            }
        }
        let name = Self.normalized(text[...])
        guard name.utf8.count > Self.nameBytesMax else { return name }
        return String(name.suffix(Self.nameBytesMax + 1).drop { $0 != "." }.dropFirst())
    }

    private static func normalized(_ name: Substring) -> String {
        name.dropLast(name.hasSuffix(".") ? 1 : 0).lowercased()
    }

    private static func pieces(of text: Substring) -> [Piece]? {
        var pieces: [Piece] = []
        var rest = text
        while !rest.isEmpty {
            if !rest.hasPrefix("%") {
                let literal = rest.prefix { $0 != "%" }
                pieces.append(.literal(literal))
                rest = rest[literal.endIndex...]
            } else if let escape = Self.escapes[rest.prefix(2)] {
                pieces.append(.escape(escape))
                rest = rest.dropFirst(2)
            } else {
                guard rest.hasPrefix("%{"), let end = rest.firstIndex(of: "}"),
                    let macro = Macro(rest[..<end].dropFirst(2))
                else { return nil }
                pieces.append(.macro(macro))
                rest = rest[end...].dropFirst()
            }
        }
        return pieces
    }

    private static func hasTopLabel(_ text: Substring) -> Bool {
        let labels = Self.normalized(text).split(separator: ".", omittingEmptySubsequences: false)
        guard labels.count > 1, let top = labels.last else { return false }
        return top.allSatisfy { $0.isLetter || $0.isNumber || $0 == "-" }
            && !top.allSatisfy(\.isNumber) && top.first != "-" && top.last != "-"
    }
}
