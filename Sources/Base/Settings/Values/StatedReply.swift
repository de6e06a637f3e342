// StatedReply.swift - a refusal in the operator's words: "550 5.7.1 Not from here".
//
// Standard  RFC 5321 §4.2 (printable ASCII), §4.5.3.1.5 (512 bytes a line); RFC 3463 §2.

package struct StatedReply: Hashable, Sendable, CustomStringConvertible {
    static let textBytesMax = 400

    /// 4yz or 5yz; nil if it is not stated.
    package private(set) var code: Int?
    /// The second and third number of the enhanced code; the first is that of `code`.
    package private(set) var status: [Int]?
    package private(set) var text = ""

    /// The code and the enhanced code may each be left out.
    package init(parsing written: String) throws(PatternFault) {
        guard written.utf8.allSatisfy({ (0x20...0x7E).contains($0) }) else {
            throw PatternFault("a reply may have only printable ASCII", "write it without others")
        }
        var words = written.split(separator: " ")[...]
        if let word = words.first, word.utf8.count == 3, let code = Int(word) {
            // 421 would announce the end of the session.
            guard (400...559).contains(code), code % 100 < 60, code != 421 else {
                throw PatternFault("\(word) cannot refuse a recipient", "write 450 or 550")
            }
            self.code = code
            words.removeFirst()
        }
        let parts = words.first?.split(separator: ".", omittingEmptySubsequences: false) ?? []
        if parts.count == 3, case let numbers = parts.compactMap({ UInt16($0) }).map(Int.init),
            numbers.count == 3
        {
            let code = self.code ?? (numbers[0] == 4 ? 450 : 550)
            guard numbers[0] == code / 100, numbers[1] < 256, numbers[2] < 1000 else {
                throw PatternFault(
                    "\(words[words.startIndex]) is no status of a \(code) reply",
                    "write it like \"450 4.7.1 …\" or \"550 5.7.1 …\"")
            }
            (self.code, self.status) = (code, Array(numbers.dropFirst()))
            words.removeFirst()
        }
        self.text = words.joined(separator: " ")
        guard self.text.utf8.count <= Self.textBytesMax else {
            throw PatternFault(
                "the reply has \(self.text.utf8.count) bytes, \(Self.textBytesMax) are allowed",
                "shorten it")
        }
    }

    package var description: String {
        guard let code else { return self.text }
        let status = self.status.map { "\(code / 100).\($0[0]).\($0[1])" } ?? ""
        return ["\(code)", status, self.text].filter { !$0.isEmpty }.joined(separator: " ")
    }
}

extension Kind where Value == StatedReply {
    static var reply: Kind {
        let plain = Kind<String>.plain("reply", like: "\"550 5.7.1 Not accepted here\"")
        return Kind(
            name: plain.name,
            parse: { node throws(ValueFault) in
                let text = try plain.parse(node)
                do throws(PatternFault) {
                    return try StatedReply(parsing: text)
                } catch {
                    throw ValueFault(what: error.what, remedy: error.remedy)
                }
            }, print: { plain.print($0.description) })
    }
}
