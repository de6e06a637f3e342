// Phrases.swift - finds the phrases of all rules in one pass over a reply's words.
//
// A list is phrases between commas. In a phrase, `a|b` is either word, `a?` may be missing, and
// `~` stands for up to `gapWords` words. `=550`, `x.7.1` and `#ip` are codes and placeholders.
// Phrases are short and fixed, so the time grows with the reply's length only.

import Primitives

struct Phrases {
    private static let gapWords = 4

    private enum Step {
        case word([Word], isOptional: Bool)
        case gap
    }

    private struct Rest {
        var list: Int
        var steps: ArraySlice<Step>
    }

    private var numbers: [String: Int] = [:]
    private var byFirstWord: [Word: [Rest]] = [:]

    /// - Returns: the list's index in the result of `find`.
    mutating func add(_ list: String) -> Int {
        if let known = self.numbers[list] { return known }
        let number = self.numbers.count
        self.numbers[list] = number
        for phrase in list.utf8.split(separator: UInt8(ascii: ",")) {
            let steps = Array(phrase).split { $0 <= 0x20 }.compactMap(Self.step)
            guard case .word(let words, isOptional: false) = steps.first else {
                unreachable("a phrase begins with a word that must be there")
            }
            for word in words {
                self.byFirstWord[word, default: []].append(
                    Rest(list: number, steps: steps.dropFirst()))
            }
        }
        return number
    }

    /// For each list, whether one of its phrases occurs.
    func find(in row: [Word]) -> [Bool] {
        var found = [Bool](repeating: false, count: self.numbers.count)
        for (index, word) in row.enumerated() {
            for rest in self.byFirstWord[word] ?? [] where !found[rest.list] {
                found[rest.list] = Self.matches(rest.steps, row[(index + 1)...], fillers: 4)
            }
        }
        return found
    }

    private static func step(_ text: ArraySlice<UInt8>) -> Step? {
        if text.elementsEqual("~".utf8) { return .gap }
        let isOptional = text.last == UInt8(ascii: "?")
        let words = text.dropLast(isOptional ? 1 : 0).split(separator: UInt8(ascii: "|"))
            .compactMap { letters in
                letters.contains { "#=.".utf8.contains($0) }
                    ? Word(exactly: String(decoding: letters, as: UTF8.self))
                    : Word(letters: letters)
            }
        return words.isEmpty ? nil : .word(words, isOptional: isOptional)
    }

    private static func matches(
        _ steps: ArraySlice<Step>, _ row: ArraySlice<Word>, fillers: Int
    ) -> Bool {
        guard let step = steps.first else { return true }
        let rest = steps.dropFirst()
        guard case .word(let words, let isOptional) = step else {
            return (0...Self.gapWords).contains {
                Self.matches(rest, row.dropFirst($0), fillers: fillers)
            }
        }
        if isOptional, Self.matches(rest, row, fillers: fillers) { return true }
        guard let next = row.first else { return false }
        if words.contains(next) { return Self.matches(rest, row.dropFirst(), fillers: fillers) }
        return fillers > 0 && Word.fillers.contains(next)
            && Self.matches(steps, row.dropFirst(), fillers: fillers - 1)
    }
}
