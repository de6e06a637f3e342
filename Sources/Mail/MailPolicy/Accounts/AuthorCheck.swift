// AuthorCheck.swift - whether a header names only authors from the domains of the client's account.
//
// Why       recipients see From, and its domain selects the DKIM key. Mail programs also show
//           Sender and the Resent fields as a message's origin.
// Takes     a message from its first byte, rewritten, in pieces of any size; line ends are CRLF.
// Rule      in doubt, refuse. A line counts as such a field if any program could take it for one.
// Limits    `bytesMax` for all such fields together. Other fields cost no memory.
// Standard  RFC 5322 §3.6.2, §3.6.6; RFC 9057 (Author).
// See       AuthorField (one value); DKIM's SignedHeader: every From that it finds is found here.

import Primitives
package import SMTP

package import struct NIOCore.ByteBuffer

/// Checks one message; make another for the next.
package struct AuthorCheck: Sendable {
    package static let bytesMax = 16 << 10
    private static let names = ["From", "Sender", "Resent-From", "Resent-Sender", "Author"]
        .map { (text: $0, bytes: $0.utf8.map(Syntax.lower)) }
    /// Longer than all of `names`.
    private static let nameBytesMax = 16
    private static let emptyLine: UInt32 = 0x0D0A_0D0A

    /// What the next byte belongs to.
    private enum Part {
        /// `isBroken`: the name has a gap, so the line is not a field for a strict reader.
        case name(isBroken: Bool)
        /// The last of `fields`.
        case author
        case other
    }

    private let account: Account
    /// How a refusal begins.
    private let header: String
    private var part = Part.name(isBroken: false)
    /// The last four bytes.
    private var recent: UInt32 = 0x0D0A
    /// The visible bytes of the current name, in lower case.
    private var name: [UInt8] = []
    private var fields: [(name: String, value: [UInt8])] = []
    private var keptBytes = 0
    /// No field has begun since the last of `fields`. Some programs join such lines to it.
    private var isAfterAuthor = false
    /// A field that is followed by such a line, with what may be an address.
    private var continued: String?

    /// Nil if the account may send from any domain.
    ///
    /// - Parameter isFiltered: the header is the filters' result, which a refusal then says.
    package init?(_ account: Account, isFiltered: Bool = false) {
        guard account.isRestricted else { return nil }
        self.account = account
        self.header = isFiltered ? "After the filters, header" : "Header"
    }

    package mutating func scan(_ piece: ByteBuffer) {
        piece.withUnsafeReadableBytes { bytes in
            for byte in bytes {
                guard self.recent != Self.emptyLine, self.keptBytes <= Self.bytesMax else { return }
                self.scan(byte)
            }
        }
    }

    private mutating func scan(_ byte: UInt8) {
        let last = UInt8(truncatingIfNeeded: self.recent)
        self.recent = self.recent << 8 | UInt32(byte)
        if last == 0x0A, byte != 0x20, byte != 0x09 {
            self.part = .name(isBroken: false)
            self.name.removeAll(keepingCapacity: true)
        }
        switch self.part {
        case .author:
            self.fields[self.fields.count - 1].value.append(byte)
            self.keptBytes += 1
            return
        case .name(let isBroken) where byte == UInt8(ascii: ":"): self.endName(isBroken: isBroken)
        case .name(let isBroken) where Syntax.isGraphic(byte):
            let followsGap = last != 0x0A && !Syntax.isGraphic(last)
            self.part = .name(isBroken: isBroken || followsGap)
            if self.name.count < Self.nameBytesMax { self.name.append(Syntax.lower(byte)) }
        case .name, .other: break
        }
        let beginsEncodedWord = last == UInt8(ascii: "=") && byte == UInt8(ascii: "?")
        if self.isAfterAuthor, byte == UInt8(ascii: "@") || beginsEncodedWord {
            self.continued = self.fields.last?.name
        }
    }

    private mutating func endName(isBroken: Bool) {
        guard let known = Self.names.first(where: { $0.bytes == self.name }) else {
            self.part = .other
            if !isBroken, !self.name.isEmpty { self.isAfterAuthor = false }
            return
        }
        self.fields.append((known.text, []))
        (self.part, self.isAfterAuthor) = (.author, true)
    }

    /// Nil if the message may pass. Not for a text without a header, whose lines are no fields.
    package var refusal: Reply? {
        guard self.keptBytes <= Self.bytesMax else {
            return self.account.refusal("\(self.header) From is longer than \(Self.bytesMax) bytes")
        }
        // Its mail must be signed, and a signature is for one author's domain.
        if self.account.needsVerifiedDomain, self.fields.count(where: { $0.name == "From" }) > 1 {
            return self.account.refusal("\(self.header) From occurs more than once")
        }
        for (name, value) in self.fields {
            // It names nobody, whereas an empty From leaves the author to the reader's program.
            if name != "From", value.allSatisfy({ $0 <= 0x20 }) { continue }
            let needsOne = self.account.needsVerifiedDomain && name == "From"
            if let refusal = self.refusal(of: value, in: "\(self.header) \(name)", needsOne) {
                return refusal
            }
        }
        return self.continued.map {
            self.account.refusal("\(self.header) \($0) is followed by a line that is not a field")
        }
    }

    /// Nil if the relay may write `address` as the From of a message that has none.
    package func refusal(ofSupplied address: String) -> Reply? {
        self.refusal(of: Array(address.utf8), in: "Header From is missing, and its default")
    }

    private func refusal(of value: [UInt8], in fieldName: String, _ needsOneDomain: Bool = false)
        -> Reply?
    {
        do {
            let domains = try AuthorField.domains(in: value)
            // The field is read again only once for each domain of a platform.
            var checked: Set<String> = []
            for domain in domains {
                let found = self.account.refusal(ofDomain: domain[...], in: fieldName) {
                    checked.insert(domain).inserted
                        ? AuthorField.localParts(at: domain, in: value) : []
                }
                guard let refusal = found else { continue }
                // The advice to verify the domain would be wrong for one that a name mentions.
                guard self.account.needsVerifiedDomain,
                    try !AuthorField.domains(in: value, withMentions: false).contains(domain)
                else { return refusal }
                return self.account.refusal(
                    "\(fieldName) has @\(domain) in a name, which some programs would take for "
                        + "the address; leave out the @")
            }
            guard needsOneDomain, domains.count > 1,
                Set(try AuthorField.domains(in: value, withMentions: false)).count > 1
            else { return nil }
            return self.account.refusal("\(fieldName) names several domains; name one")
        } catch {
            return self.account.refusal("\(fieldName) \(error.rawValue)")
        }
    }
}
