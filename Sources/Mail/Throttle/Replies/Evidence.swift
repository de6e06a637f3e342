// Evidence.swift - guesses the class of an SMTP refusal that no rule explains well.
//
// Mail servers word their refusals in too many ways for a list of phrases. This file therefore
// scores a reply. Word stems in English and some other European languages map to topics, such as
// "sender", "unknown" or "full". Each topic, each pair of topics at most four words apart, and each
// status code is a "clue". A clue gives points to some classes, and the class with the most points
// wins. Each clue counts once, however often it occurs.
//
// For example, the clues of "552 mailbox is full" include `5xx`, `=552`, the topics `box` and
// `full`, and the pair `box+full`. The pair would also be found in "full mailbox".
//
// The result is only a guess, so it never slows or pauses a provider, and never raises an alert.
//
// See       Topics for the words; Weights for the points; Docs/Internals/Delivery.md#replies.

import Primitives
import SMTP

struct Evidence {
    /// A clue is a code, a topic, or two topics near each other in either order.
    private struct Clue: Hashable {
        private var first: Word
        private var second: Word

        init(_ one: Word, _ other: Word) {
            (self.first, self.second) = (min(one, other), max(one, other))
        }

        init(_ word: Word) { self.init(word, word) }
    }

    private struct Entry {
        var letters: [UInt8]
        var topic: Word
    }

    /// Two topics are a pair if they are at most this many words apart.
    private static let pairWords = 4
    /// "not" turns a topic into its opposite over at most this many words.
    private static let negationWords = 3
    private static let space = UInt8(ascii: " ")

    private var clues: Set<Clue> = []

    init(_ words: Words, isTransient: Bool) {
        self.clues.insert(Clue(Word(exactly: isTransient ? "4xx" : "5xx")))
        var near: [(topic: Word, position: Int)] = []
        var rest = words.text[...]
        var position = 0
        while !rest.isEmpty {
            position += 1
            near.removeAll { position - $0.position > Self.pairWords }
            let entry = Self.entries[Self.key(rest)]?.first { rest.starts(with: $0.letters) }
            if let entry {
                var topic = entry.topic
                if let opposite = Self.opposites[topic],
                    let not = near.lastIndex(where: { $0.topic == .not }),
                    position - near[not].position <= Self.negationWords
                {
                    topic = opposite
                    near.remove(at: not)
                }
                self.clues.insert(Clue(topic))
                for other in near { self.clues.insert(Clue(other.topic, topic)) }
                near.append((topic, position))
                rest = rest.dropFirst(entry.letters.count - 1)
            } else if rest.starts(with: "=".utf8) || rest.starts(with: "x.".utf8) {
                let code = String(decoding: rest.prefix { $0 != Self.space }, as: UTF8.self)
                self.clues.insert(Clue(Word(exactly: code)))
            }
            rest = rest.drop { $0 != Self.space }.dropFirst()
        }
    }

    /// This is true if the reply says that we or the sender are refused.
    var blamesUs: Bool { !self.clues.isDisjoint(with: Self.blame) }

    /// This is true if the reply mentions us or the sender at all.
    var mentionsUs: Bool { self.blamesUs || !self.clues.isDisjoint(with: Self.mentions) }

    /// - Parameter favourite: the class of a matching last-resort rule, which gets a head start.
    /// - Returns: the class with the most points. In a tie, the first in `ReplyClass` wins.
    func best(favourite: ReplyClass?, except excluded: [ReplyClass]) -> ReplyClass {
        var points = [Int](repeating: 0, count: ReplyClass.allCases.count)
        if let favourite { points[Int(favourite.rawValue)] = Weights.lastResortPoints }
        // Sums do not depend on the order of the set.
        for clue in self.clues {
            for weight in Self.weights[clue] ?? [] {
                points[Int(weight.replyClass.rawValue)] += weight.points
            }
        }
        return ReplyClass.allCases.filter { !excluded.contains($0) }
            .max { points[Int($0.rawValue)] < points[Int($1.rawValue)] } ?? .unknown
    }
}

extension Evidence {
    /// The entries are indexed by their first two bytes. In each list, the longest comes first.
    private static let entries: [Int: [Entry]] = {
        var all: [Entry] = []
        for (name, words) in Topics.all {
            for word in words.split(whereSeparator: \.isWhitespace) {
                let letters = word.utf8.map { $0 == UInt8(ascii: "_") ? Self.space : $0 }
                let forms =
                    word.hasSuffix("*")
                    ? [Array(letters.dropLast())]
                    : [letters + [Self.space], letters + Array("s ".utf8)]
                all += forms.map { Entry(letters: $0, topic: Word(exactly: name)) }
            }
        }
        all.sort { $0.letters.count > $1.letters.count }
        return Dictionary(grouping: all) { Self.key($0.letters[...]) }
    }()

    private static let weights: [Clue: [(replyClass: ReplyClass, points: Int)]] = {
        var weights: [Clue: [(replyClass: ReplyClass, points: Int)]] = [:]
        for (replyClass, list) in Weights.all {
            for item in list.split(separator: ",") {
                let parts = item.split(whereSeparator: \.isWhitespace)
                guard parts.count == 2, let points = Int(parts[1]) else {
                    unreachable("a weight is a clue and a number")
                }
                weights[Self.clue(parts[0]), default: []].append((replyClass, points))
            }
        }
        return weights
    }()

    private static let opposites = Dictionary(
        uniqueKeysWithValues: Topics.opposites.map { (Word(exactly: $0.0), Word(exactly: $0.1)) })
    private static let blame = Set(Weights.blame.split(whereSeparator: \.isWhitespace).map(clue))
    private static let mentions = Set(Weights.mentions.split(separator: " ").map(clue))

    private static func key(_ text: ArraySlice<UInt8>) -> Int {
        text.prefix(2).reduce(0) { $0 * 256 + Int($1) }
    }

    private static func clue(_ text: Substring) -> Clue {
        let names = text.split(separator: "+").map(String.init)
        let isCode = text.contains { $0.isNumber }
        guard let first = names.first, let last = names.last, names.count <= 2,
            isCode || names.allSatisfy({ name in Topics.all.contains { $0.name == name } })
        else { unreachable("a clue is a code, a topic or two topics") }
        return Clue(Word(exactly: first), Word(exactly: last))
    }
}
