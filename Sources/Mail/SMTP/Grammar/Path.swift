// Path.swift - parses and normalizes sender and recipient paths: `<local@domain>`.
//
// Takes     the bytes after `MAIL FROM:` and `RCPT TO:`, or an address on its own.
// Gives     the address without brackets, route and needless quotes, its domain in A-labels.
// Standard  RFC 5321 §4.1.2, §4.1.3, §4.5.3.1 (longer objects than those are taken where they can
//           be), Appendix C (source routes: accepted, ignored); RFC 6531 §3.3.
//
// These forms are accepted because real senders use them, and are relayed in standard form:
//   a@b                no angle brackets: controllers, printers, old programs.
//   <a..b@c> <a.@c>    misplaced dots: mobile providers issued such addresses. Relayed quoted.
//   <a@b.example.>     a trailing dot in the domain. Dropped.
//   < a@b >            spaces inside the brackets: scanners' forms. Dropped.
//   <a>                no domain. The session decides whether the client may omit it.
//
// `readLeniently` also accepts these, which programs make by putting brackets around their setting:
//   <Backup <a@b>>     a name before the address. The name is dropped.
//   <<a@b>>            doubled brackets.
//   <a@b;> <a@b (Ann)> a separator or a comment after the address. Dropped.
//   <"a@b">            quotes around the whole address, or `mailto:` before it. Dropped.

import Primitives

/// The address between the angle brackets.
package struct Path: Hashable, Sendable {
    /// "" is the null path. Without an `@` there was no domain.
    package var address: String
    /// The local part holds bytes above 127: only SMTPUTF8 can carry it.
    package var isUTF8: Bool
    /// The path contained non-ASCII bytes as received.
    package var cameInUTF8: Bool

    package init(address: String, isUTF8: Bool, cameInUTF8: Bool) {
        self.address = address
        self.isUTF8 = isUTF8
        self.cameInUTF8 = cameInUTF8
    }

    package static let null = Path(address: "", isUTF8: false, cameInUTF8: false)

    /// Whether the address is only a local part. False for the null path.
    package var lacksDomain: Bool {
        !self.address.isEmpty && !self.address.utf8.contains(UInt8(ascii: "@"))
    }

    /// `postmaster`, in any case: the one address that needs no domain (RFC 5321 §4.1.1.3).
    package var isPostmaster: Bool { Recipient(address: self.address).isPostmaster }

    package enum Limit {
        /// Bytes of a local part, without needless quotes. RFC 5321 §4.5.3.1.1 specifies 64, but
        /// lists and forwarders (VERP, SRS, reply tokens) often exceed that. They embed another
        /// address of up to 254 bytes (§4.5.3.1.3).
        package static let localBytes = 320
        /// Hops of a source route that are read over; each is checked to be a domain.
        package static let routeHops = 20
    }

    package enum Fault: Error, Equatable, Sendable {
        /// The input is not a valid path.
        case malformed
        /// Exceeds a `Limit` or `DomainName.Limit`.
        case tooLong
    }

    package enum Kind: Sendable {
        /// May be `<>`.
        case reverse
        /// Never `<>`.
        case forward
    }

    /// Reads an address without brackets, as people write it; nil if it is none.
    package static func address(_ text: String, _ kind: Kind = .forward) -> Path? {
        if text.isEmpty { return kind == .reverse ? .null : nil }
        var copy = "<\(text)>"
        return copy.withUTF8 { bytes -> Path? in
            var cursor = Cursor(UnsafeRawBufferPointer(bytes))
            switch Self.read(&cursor, kind) {
            case .success(let path): return cursor.isAtEnd ? path : nil
            case .failure: return nil
            }
        }
    }

    /// Consumes `<…>`, or a bare address up to a space or the end of the line.
    static func read(_ cursor: inout Cursor, _ kind: Kind) -> Result<Path, Fault> {
        let isBracketed = cursor.skip(UInt8(ascii: "<"))
        if isBracketed { cursor.skipSpaces() }
        if isBracketed && cursor.skip(UInt8(ascii: ">")) {
            return kind == .reverse ? .success(.null) : .failure(.malformed)
        }
        guard Self.skipRoute(&cursor) else { return .failure(.malformed) }
        let localStart = cursor.at
        guard let form = Self.skipLocal(&cursor) else { return .failure(.malformed) }
        let local = cursor.bytes[localStart..<cursor.at]
        var domain = cursor.bytes[cursor.at..<cursor.at]
        if cursor.skip(UInt8(ascii: "@")) {
            guard let found = Self.skipDomain(&cursor) else { return .failure(.malformed) }
            domain = found
        } else if form == .quoted {
            // A quoted local part may contain `@`, which other hosts could read as a domain.
            return .failure(.malformed)
        }
        if isBracketed { cursor.skipSpaces() }
        let isEnded =
            isBracketed
            ? cursor.skip(UInt8(ascii: ">"))
            : cursor.peek.map { $0 == 0x20 || $0 == 0x09 } ?? true
        guard isEnded else { return .failure(.malformed) }
        if domain.count > DomainName.Limit.domainBytes { return .failure(.tooLong) }
        return Self.make(local, form, domain)
    }

    /// As `read`, but also takes a bracketed address within the brackets, with or without a name.
    static func readLeniently(_ cursor: inout Cursor, _ kind: Kind) -> Result<Path, Fault> {
        let start = cursor.at
        let plain = Self.read(&cursor, kind)
        guard case .failure(.malformed) = plain else { return plain }
        cursor.at = start
        guard cursor.skip(UInt8(ascii: "<")) else { return plain }
        if let path = Self.readDecorated(&cursor, kind) { return .success(path) }
        guard Self.skipName(&cursor) else { return plain }
        let name = cursor.bytes[(start + 1)..<cursor.at]
        let inner = Self.read(&cursor, kind)
        guard case .success(let path) = inner else { return inner }
        // A name that is another address would be a second recipient, who must not be dropped.
        if kind == .forward, Self.isAddress(name, otherThan: path.address) { return plain }
        cursor.skipSpaces()
        return cursor.skip(UInt8(ascii: ">")) ? inner : plain
    }

    /// Consumes one address with its decoration and the closing bracket, or nothing.
    private static func readDecorated(_ cursor: inout Cursor, _ kind: Kind) -> Path? {
        let rest = cursor.bytes[cursor.at...]
        guard let end = rest.firstIndex(of: UInt8(ascii: ">")),
            var text = String(validating: rest[..<end], as: UTF8.self)?[...]
        else { return nil }
        while let last = text.last, ",; ".contains(last) { text.removeLast() }
        if text.last == ")", let open = text.lastIndex(of: "(") { text = text[..<open] }
        if text.first == "\"", text.last == "\"" { text = text.dropFirst().dropLast() }
        text.trimPrefix("mailto:")
        guard text.contains("@"), let path = Self.address(String(text), kind) else { return nil }
        cursor.at = end + 1
        return path
    }

    private static func isAddress(
        _ name: Slice<UnsafeRawBufferPointer>, otherThan address: String
    ) -> Bool {
        guard name.contains(UInt8(ascii: "@")), !name.contains(UInt8(ascii: "\"")) else {
            return false
        }
        let letters = name.filter { $0 != UInt8(ascii: " ") }.map(Syntax.lower)
        return letters != address.utf8.map(Syntax.lower)
    }

    /// Skips a display name up to the next `<`. An unquoted comma or semicolon makes it fail: the
    /// text may be a list, whose other addresses would silently be lost.
    private static func skipName(_ cursor: inout Cursor) -> Bool {
        while let byte = cursor.peek, byte != UInt8(ascii: "<") {
            cursor.at += 1
            switch byte {
            case UInt8(ascii: "\""): guard Self.skipQuoted(&cursor) else { return false }
            case UInt8(ascii: ">"), UInt8(ascii: ","), UInt8(ascii: ";"), ..<0x20, 0x7F:
                return false
            case _: break
            }
        }
        return !cursor.isAtEnd
    }

    /// `@a,@b:` before the mailbox.
    private static func skipRoute(_ cursor: inout Cursor) -> Bool {
        guard cursor.peek == UInt8(ascii: "@") else { return true }
        for _ in 0..<Limit.routeHops {
            guard cursor.skip(UInt8(ascii: "@")), let hop = Self.skipDomain(&cursor),
                Self.normal(domain: hop) != nil
            else { return false }
            if cursor.skip(UInt8(ascii: ":")) { return true }
            guard cursor.skip(UInt8(ascii: ",")) else { return false }
        }
        return false
    }

    /// How a local part is written.
    private enum Form {
        /// Atoms with a dot between them.
        case dotString
        /// Dots at an end, or several together: needs quotes, and came without.
        case unquoted
        case quoted
    }

    /// Skips a local part; nil if it is none.
    private static func skipLocal(_ cursor: inout Cursor) -> Form? {
        if cursor.skip(UInt8(ascii: "\"")) { return Self.skipQuoted(&cursor) ? .quoted : nil }
        var atom = 0
        var hasAtom = false
        var isDotString = true
        while let byte = cursor.peek {
            if Syntax.isAtom(byte) || byte >= 0x80 {
                atom += 1
                hasAtom = true
            } else if byte == UInt8(ascii: ".") {
                if atom == 0 { isDotString = false }
                atom = 0
            } else {
                break
            }
            cursor.at += 1
        }
        guard hasAtom else { return nil }
        return isDotString && atom > 0 ? .dotString : .unquoted
    }

    /// Skips the rest of a quoted string; false if it does not end.
    private static func skipQuoted(_ cursor: inout Cursor) -> Bool {
        while let byte = cursor.peek {
            cursor.at += 1
            if byte == UInt8(ascii: "\"") { return true }
            if byte == UInt8(ascii: "\\") {
                guard let next = cursor.peek, next >= 0x20, next < 0x7F else { return false }
                cursor.at += 1
            } else if byte < 0x20 || byte == 0x7F {
                return false
            }
        }
        return false
    }

    /// Consumes a domain or address literal without full validation. Omits a trailing dot.
    private static func skipDomain(_ cursor: inout Cursor) -> Slice<UnsafeRawBufferPointer>? {
        let start = cursor.at
        if cursor.skip(UInt8(ascii: "[")) {
            while let byte = cursor.peek, byte != UInt8(ascii: "]") {
                guard Syntax.isGraphic(byte), byte != UInt8(ascii: "["), byte != UInt8(ascii: "\\")
                else { return nil }
                cursor.at += 1
            }
            guard cursor.skip(UInt8(ascii: "]")) else { return nil }
        } else {
            while let byte = cursor.peek,
                Syntax.isHostName(byte) || byte == UInt8(ascii: ".") || byte >= 0x80
            { cursor.at += 1 }
            if cursor.at > start + 1, cursor.bytes[cursor.at - 1] == UInt8(ascii: ".") {
                return cursor.bytes[start..<cursor.at - 1]
            }
        }
        return cursor.at > start ? cursor.bytes[start..<cursor.at] : nil
    }
}

extension Path {
    /// Joins local part and domain in canonical form.
    private static func make(
        _ local: Slice<UnsafeRawBufferPointer>, _ form: Form,
        _ domain: Slice<UnsafeRawBufferPointer>
    ) -> Result<Path, Fault> {
        let localIsHigh = local.contains { $0 >= 0x80 }
        if form == .dotString && !localIsHigh && !domain.isEmpty && local.count <= Limit.localBytes
            && DomainName.shape(domain) == .exact
        {
            // Fast path: copy the input unchanged.
            let whole = UnsafeRawBufferPointer(
                rebasing: local.base[local.startIndex..<domain.endIndex])
            return .success(
                Path(
                    address: String(decoding: whole, as: UTF8.self), isUTF8: false,
                    cameInUTF8: false))
        }
        var bytes =
            switch form {
            case .dotString: Array(local)
            case .unquoted: Self.quoted(Array(local))
            case .quoted: Self.leastQuoted(local)
            }
        guard bytes.count <= Limit.localBytes else { return .failure(.tooLong) }
        if localIsHigh && String(validating: bytes, as: UTF8.self) == nil {
            return .failure(.malformed)
        }
        var domainIsHigh = false
        if !domain.isEmpty {
            guard let normal = Self.normal(domain: domain) else { return .failure(.malformed) }
            domainIsHigh = domain.contains { $0 >= 0x80 }
            bytes.append(UInt8(ascii: "@"))
            bytes += normal
        }
        return .success(
            Path(
                address: String(decoding: bytes, as: UTF8.self), isUTF8: localIsHigh,
                cameInUTF8: localIsHigh || domainIsHigh))
    }

    /// Without quotes if it can stand without them, else with no more backslashes than needed
    /// (RFC 5321 §4.1.2: the form with the least quoting).
    private static func leastQuoted(_ quoted: Slice<UnsafeRawBufferPointer>) -> [UInt8] {
        var plain: [UInt8] = []
        var escaped = false
        for byte in quoted.dropFirst().dropLast() {
            if byte == UInt8(ascii: "\\") && !escaped {
                escaped = true
                continue
            }
            escaped = false
            plain.append(byte)
        }
        let atoms = plain.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
        let isDotString = atoms.allSatisfy { atom in
            !atom.isEmpty && atom.allSatisfy { Syntax.isAtom($0) || $0 >= 0x80 }
        }
        return isDotString ? plain : Self.quoted(plain)
    }

    private static func quoted(_ plain: [UInt8]) -> [UInt8] {
        var result = [UInt8(ascii: "\"")]
        for byte in plain {
            if byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\") {
                result.append(UInt8(ascii: "\\"))
            }
            result.append(byte)
        }
        return result + [UInt8(ascii: "\"")]
    }

    /// A domain in A-labels, or a literal that is well-formed.
    private static func normal(domain: Slice<UnsafeRawBufferPointer>) -> [UInt8]? {
        guard domain.first == UInt8(ascii: "[") else { return DomainName.ascii(domain) }
        let text = String(decoding: domain, as: UTF8.self)
        if let address = DomainName.address(inLiteral: text) {
            return Array(DomainName.literal(address).utf8)
        }
        // General-address-literal: a tag ending in a letter or digit, a colon, then content.
        let inner = text.utf8.dropFirst().dropLast()
        guard let colon = inner.firstIndex(of: UInt8(ascii: ":")) else { return nil }
        let tag = inner[..<colon]
        guard let last = tag.last, Syntax.isAlphanumeric(last),
            tag.allSatisfy({ Syntax.isAlphanumeric($0) || $0 == UInt8(ascii: "-") }),
            inner.index(after: colon) < inner.endIndex,
            String(decoding: tag, as: UTF8.self).lowercased() != "ipv6"
        else { return nil }
        return Array(text.utf8)
    }
}
