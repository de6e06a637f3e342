// ShownFiles.swift - tells the files that a draft's HTML shows from those that only have an id.
//
// Mail programs may hide an inline file that the HTML does not use, and applications often give
// every file an id.
// Standard  RFC 2392 (`cid:` URLs).

extension MessageDraft {
    /// Makes each file with a content id inline, unless there is HTML that does not refer to it.
    package mutating func inlineShownFiles() {
        let stems = self.attachments.map { $0.bareContentID.map { Self.stem($0.utf8) } }
        var unused = Set(stems.compactMap { $0 })
        guard !unused.isEmpty else { return }
        let html = (self.html ?? "").utf8
        // The last four bytes, in lower case.
        var window: UInt32 = 0
        for at in html.indices {
            window = window << 8 | UInt32(Syntax.lower(html[at]))
            if window == Self.scheme { unused.remove(Self.stem(html[at...].dropFirst())) }
        }
        for case (let index, let stem?) in stems.enumerated() {
            self.attachments[index].isInline = html.isEmpty || !unused.contains(stem)
        }
    }

    private static let scheme = "cid:".utf8.reduce(UInt32(0)) { $0 << 8 | UInt32($1) }

    /// The start of an id, up to the first byte that a URL or HTML may escape. Ids with the same
    /// start count as one, so a picture in use is not missed.
    private static func stem(_ id: Substring.UTF8View) -> [UInt8] {
        id.prefix { Syntax.isAlphanumeric($0) || "-._".utf8.contains($0) }.map(Syntax.lower)
    }
}
