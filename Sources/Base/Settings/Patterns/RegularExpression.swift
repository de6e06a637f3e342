// RegularExpression.swift - an operator's regular expression, matched by RE2.
//
// Never     backtracks: matching takes time in proportion to the text's length.
// See       https://github.com/google/re2/wiki/Syntax

import CRE2

/// Ignores case, and may match anywhere in the text.
// `@unchecked`: RE2 permits any number of threads to match with one compiled expression.
final class RegularExpression: Hashable, @unchecked Sendable {
    static let bytesMax = 1000
    /// For its program and the states that RE2 caches.
    static let memoryBytesMax = 1 << 20

    let text: String
    private let compiled: OpaquePointer

    init(_ text: String) throws(PatternFault) {
        guard text.utf8.count <= Self.bytesMax else {
            throw PatternFault(
                "a regular expression has \(text.utf8.count) bytes, \(Self.bytesMax) are allowed",
                "divide it into several")
        }
        self.text = text
        self.compiled = posthouse_expression_new(text, Self.memoryBytesMax)
        guard let fault = posthouse_expression_fault(self.compiled) else { return }
        throw PatternFault(
            "/\(text)/ cannot be used: \(String(cString: fault))",
            "write it in the syntax of RE2, which has no back-references and no look-around, "
                + "since they can take very long")
    }

    deinit { posthouse_expression_free(self.compiled) }

    var groupCount: Int { posthouse_expression_groups(self.compiled) }

    func matches(_ text: String) -> Bool {
        posthouse_expression_find(self.compiled, text, text.utf8.count, nil, 0) != 0
    }

    /// The whole match, then each group; "" for one that took no part. Nil: no match.
    func groups(in text: String) -> [String]? {
        let spans = self.groupCount + 1
        var bounds = [Int](repeating: 0, count: 2 * spans)
        guard posthouse_expression_find(self.compiled, text, text.utf8.count, &bounds, spans) != 0
        else { return nil }
        let bytes = Array(text.utf8)
        return (0..<spans).map {
            String(decoding: bytes[bounds[2 * $0]..<bounds[2 * $0 + 1]], as: UTF8.self)
        }
    }

    static func == (a: RegularExpression, b: RegularExpression) -> Bool { a.text == b.text }

    func hash(into hasher: inout Hasher) { hasher.combine(self.text) }
}
