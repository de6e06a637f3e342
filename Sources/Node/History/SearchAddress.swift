// SearchAddress.swift - which stored addresses an address in a search stands for.
//
// Rule      it is read as admission reads it, and folded as suppression folds it. Without a `+tag`
//           its keys find every tag.
// Format    the key of an address as it is written comes first on both sides. Indexes of 0.3.0 have
//           no other, and erasures look only for that one.

import MailQueue
package import SMTP

/// What somebody has typed. It may be a Message-ID too.
package struct SearchAddress: Hashable, Sendable {
    let text: String
    /// Only a local address, or one beyond ASCII, has more than one.
    private(set) var keys: [UInt64] = []

    package init(_ text: String, local: LocalAddresses? = nil) {
        self.text = text
        var forms = [text]
        if let address = QueueFilter.address(text, isSender: false) {
            forms.append(address)
            if let local { forms += [local.recipient(address), local.sender(address)] }
        }
        for key in (forms + forms.map(Suppression.folded)).map(SearchKey.of)
        where !self.keys.contains(key) {
            self.keys.append(key)
        }
    }

    /// For the filters `to` and `from`. Programs tell mail apart by its tag, so the tag counts.
    func finds(_ address: String) -> Bool {
        !address.isEmpty && self.keys.contains(SearchKey.of(Suppression.folded(address)))
    }
}

extension SearchKey {
    /// Tries the keys of a stored address: as it is written, folded, and without its tag. Only an
    /// address beyond ASCII allocates.
    static func ofAddress(
        _ bytes: [UInt8], _ span: Range<Int>, contains test: (UInt64) -> Bool
    ) -> Bool {
        guard !span.isEmpty else { return false }
        var written = SearchKey()
        written.add(bytes, span)
        if test(written.value) { return true }
        if written.isASCII { return written.hasPlus && test(Self.withoutTag(bytes, span)) }
        let folded = Array(Suppression.folded(String(decoding: bytes[span], as: UTF8.self)).utf8)
        return test(Self.of(folded, folded.indices))
            || test(Self.withoutTag(folded, folded.indices))
    }

    static func ofAddress(_ text: String, contains test: (UInt64) -> Bool) -> Bool {
        Self.ofAddress(Array(text.utf8), 0..<text.utf8.count, contains: test)
    }

    /// The plus of `+4930@fax.example` begins no tag.
    private static func withoutTag(_ bytes: [UInt8], _ span: Range<Int>) -> UInt64 {
        let end = span.last { bytes[$0] == UInt8(ascii: "@") } ?? span.upperBound
        let tag = (span.lowerBound..<end).dropFirst().first { bytes[$0] == UInt8(ascii: "+") }
        var key = SearchKey()
        key.add(bytes, span.lowerBound..<(tag ?? end))
        key.add(bytes, end..<span.upperBound)
        return key.value
    }
}

extension Event {
    /// As `RecordReader.has`, for an event as its reader sees it.
    func has(_ key: UInt64) -> Bool {
        key == SearchKey.of(self.id) || key == SearchKey.of(self.messageID)
            || ([self.address, self.original] + self.senders).contains { address in
                SearchKey.ofAddress(address) { $0 == key }
            }
    }
}
