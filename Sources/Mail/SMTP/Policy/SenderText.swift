// SenderText.swift - the text of a transaction that its sender chose, and a host may repeat.
//
// Takes     the envelope; for a reply to the message, also its header.
// Gives     what `MaskedReply` looks for.
// Standard  RFC 5321 §4.1.2 (a quoted local part may hold any words); RFC 3461 §4 (xtext).

package struct SenderText: Sendable {
    package enum Limit {
        /// Bytes of the header that are looked for in a reply.
        package static let headerBytes = 16_384
    }

    /// An address or an envelope parameter, in one spelling.
    struct Phrase {
        var letters: [UInt8]
        /// How many of the letters stand before its last "@"; nil: it has none.
        var localLetters: Int?
        /// It is the address of the only recipient.
        var isRecipient: Bool
    }

    /// Rows of up to this many words are looked for.
    static let rowWords = 3

    /// Our IP address and EHLO name. They are masked only as part of an address.
    package var ownNames: [String] = []
    /// The domains of the addresses, as A-labels.
    package var domains: [String] = []
    private(set) var phrases: [Phrase] = []
    /// The letters of short rows of words, and whether only the recipient's address has them.
    private(set) var rows: [ArraySlice<UInt8>: Bool] = [:]
    /// The host has read the message.
    private(set) var hasContent = false

    /// - Parameter recipients: those that the reply can be about; none for a reply to MAIL.
    package init(sender: String, envid: String? = nil, recipients: [Recipient]) {
        self.add(address: sender, isRecipient: false)
        if let envid { self.add(xtext: envid[...]) }
        for recipient in recipients {
            self.add(address: recipient.address, isRecipient: recipients.count == 1)
            guard let orcpt = recipient.orcpt else { continue }
            self.add(xtext: orcpt[...])
            let value = orcpt.drop { $0 != ";" }.dropFirst()
            if Xtext.decode(value) != Array(recipient.address.utf8) { self.add(xtext: value) }
        }
    }

    /// Call if the reply answers the message itself.
    ///
    /// - Parameter start: the message from its first byte on; may be empty.
    package mutating func add(message start: some Sequence<UInt8>) {
        self.hasContent = true
        var fields: [[UInt8]] = []
        for line in start.prefix(Limit.headerBytes).split(separator: 0x0A) {
            guard line.first != 0x0D else { break }
            if line.first == 0x20 || line.first == 0x09, !fields.isEmpty {
                fields[fields.count - 1] += line
            } else {
                fields.append(Array(line))
            }
        }
        for field in fields {
            let value = SpelledText(field.drop { $0 != UInt8(ascii: ":") })
            // Two words in a row meet a host's own words too often.
            self.add(rowsOf: value, words: Self.rowWords, isRecipient: false)
            if value.words.count < Self.rowWords,
                String(decoding: field.prefix(8), as: UTF8.self).lowercased() == "subject:"
            {
                self.add(row: value.letters[...], isRecipient: false)
            }
        }
    }

    private mutating func add(xtext: Substring) {
        self.add(Array(xtext.utf8), isRecipient: false)
        if let decoded = Xtext.decode(xtext) { self.add(decoded, isRecipient: false) }
    }

    private mutating func add(address: String, isRecipient: Bool) {
        self.add(Array(address.utf8), isRecipient: isRecipient)
        let encoded = Xtext.encode(address)
        if encoded != address { self.add(Array(encoded.utf8), isRecipient: isRecipient) }
        let domain = String(Recipient(address: address).domain)
        if !domain.isEmpty, !self.domains.contains(domain) { self.domains.append(domain) }
    }

    private mutating func add(_ text: [UInt8], isRecipient: Bool) {
        let at = text.lastIndex(of: UInt8(ascii: "@"))
        let local = SpelledText(text[..<(at ?? text.count)])
        let letters = SpelledText(text).letters
        guard !letters.isEmpty else { return }
        self.phrases.append(
            Phrase(
                letters: letters, localLetters: at.map { _ in local.letters.count },
                isRecipient: isRecipient))
        let unescaped = SpelledText(local.bytes.filter { !"\\\"".utf8.contains($0) })
        for spelling in [local, unescaped] {
            for count in 1...2 {
                self.add(rowsOf: spelling, words: count, isRecipient: isRecipient)
            }
        }
    }

    private mutating func add(rowsOf text: SpelledText, words count: Int, isRecipient: Bool) {
        for first in text.words.indices.dropLast(count - 1) {
            self.add(row: text.letters(of: first..<first + count), isRecipient: isRecipient)
        }
    }

    private mutating func add(row: ArraySlice<UInt8>, isRecipient: Bool) {
        // All mail of a site may come from "no-reply" or "mail". Its replies must stay readable.
        guard isRecipient || row.count > 2 && !Self.commonWords.contains(row) else { return }
        self.rows[row] = isRecipient && self.rows[row] != false
    }

    /// Usual in senders' addresses and in replies alike. None of them alone causes a reaction.
    private static let commonWords = Set(
        """
        not donot mail email message messages user users account accounts server service system
        sender client customer host domain address delivery from your send smtp relay
        """.utf8.split { $0 <= 0x20 }.map { ArraySlice($0) })
}
