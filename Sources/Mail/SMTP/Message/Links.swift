// Links.swift - addresses and URLs in ASCII, where encoded words may not stand.
//
// Standard  RFC 2047 §5, RFC 3987 §3.1 (URLs), RFC 6068 §2 (mailto), RFC 5890 (A-labels).

import Primitives

enum Links {
    /// `word` with its domain in A-labels, and in a URL with `%` escapes. Nil if it is no link.
    static func inASCII(_ word: ArraySlice<UInt8>, _ grammar: FieldWriter.Grammar) -> [UInt8]? {
        let isBracketed = word.first == UInt8(ascii: "<") && word.contains(UInt8(ascii: ">"))
        var link = word.dropFirst(isBracketed ? 1 : 0)
        while let last = link.last, ">,;".utf8.contains(last) { link = link.dropLast() }
        let scheme = link.prefix(while: Syntax.isAlphanumeric)
        let rest = link[scheme.endIndex...]
        let isMailto = link.prefix(7).map(Syntax.lower).elementsEqual("mailto:".utf8)
        let isURL = !scheme.isEmpty && rest.starts(with: "://".utf8)
        var host: ArraySlice<UInt8>
        if isURL || isMailto {
            host = rest.dropFirst(isURL ? 3 : 1).prefix { !"/?#".utf8.contains($0) }
            if let at = host.lastIndex(of: UInt8(ascii: "@")) { host = host[(at + 1)...] }
            host = host.prefix { $0 != UInt8(ascii: ":") }
        } else if let at = link.lastIndex(of: UInt8(ascii: "@")) {
            let isAddress = String(validating: link, as: UTF8.self).flatMap { Path.address($0) }
            guard grammar != .unknown || isAddress?.isUTF8 == false else { return nil }
            host = link[(at + 1)...]
        } else {
            guard isBracketed, grammar != .unknown else { return nil }
            // The identifier of a list is a domain (RFC 2919 §2).
            host = link.prefix(grammar == .structured ? link.count : 0)
        }
        let isUnicode = host.contains { $0 >= 0x80 }
        let labels = isUnicode ? Array(host).withUnsafeBytes { DomainName.ascii($0[...]) } : nil
        let whole =
            Array(word[..<host.startIndex]) + (labels ?? Array(host)) + word[host.endIndex...]
        guard isURL || isMailto else { return whole }
        return whole.flatMap { EncodedWords.isForeign($0) ? EncodedParameters.percent($0) : [$0] }
    }
}
