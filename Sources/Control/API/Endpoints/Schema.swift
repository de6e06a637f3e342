// Schema.swift - the form of a JSON value, as its Swift type tells it.
//
// See       OpenAPI and HTTPReference, which print it.

package struct Schema: Equatable, Sendable {
    package indirect enum Kind: Equatable, Sendable {
        case flag, integer, number, text
        /// A text that matches a regular expression.
        case pattern(String)
        case constant(String)
        case list(Schema)
        /// `name` is that of the Swift type, without its module.
        case document(name: String, members: [Member])
        /// An object whose names the client chooses.
        case map
        /// An object of strings whose names the client chooses.
        case texts
        /// The first is the usual form, and the only one in the OpenAPI description.
        case either([Schema])
        case anything
    }

    package struct Member: Equatable, Sendable {
        package enum Presence: Sendable {
            /// An answer always has it; a request may leave it out.
            case always
            case optional
            /// A request without it is refused.
            case required
        }

        package var name: String
        package var schema: Schema
        package var presence: Presence
        /// Markdown; may be empty.
        package var about: String
    }

    package var kind: Kind
    package var isNullable = false
    /// The values that an integer in a request may have.
    package var range: ClosedRange<Int>?

    package init(_ kind: Kind) { self.kind = kind }

    /// Empty unless this is a document.
    package var members: [Member] {
        guard case .document(_, let members) = self.kind else { return [] }
        return members
    }

    var isList: Bool {
        guard case .list = self.kind else { return false }
        return true
    }

    /// For an error, such as "a list of strings".
    func words(isPlural: Bool = false) -> String {
        switch self.kind {
        case .flag: "true or false"
        case .integer: isPlural ? "integers" : "an integer"
        case .number: isPlural ? "numbers" : "a number"
        case .text, .pattern, .constant: isPlural ? "strings" : "a string"
        case .list(let item): "\(isPlural ? "lists" : "a list") of \(item.words(isPlural: true))"
        case .document, .map, .texts: isPlural ? "objects" : "an object"
        case .either(let forms):
            forms.map { $0.words(isPlural: isPlural) }.joined(
                separator: isPlural ? " or " : ", or ")
        case .anything: isPlural ? "any values" : "any value"
        }
    }

    /// The name under which a document is listed: `ClusterDocument.Node` is `ClusterNode`. One
    /// type may serve in both directions, with other rules, so it has a name for each.
    static func title(_ name: String, isRequest: Bool) -> String {
        let words = name.split(separator: ".").map { word in
            let suffix = ["Document", "Request"].first { word.hasSuffix($0) }
            return word.dropLast(suffix?.count ?? 0)
        }
        return words.joined() + (isRequest ? "Request" : "")
    }
}
