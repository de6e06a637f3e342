// DomainName.swift - the domain of a mail address: a host name or an address literal.
//
// Takes     bytes as the client sent them.
// Gives     the canonical form: lower-case A-labels, or an address formatted as in RFC 5952.
// See       IDNA.
// Standard  RFC 5321 §2.3.5, §4.1.2, §4.1.3, §4.5.3.1.2; RFC 5890 §2.3.2.1; RFC 6531 §3.2.

package enum DomainName {
    package enum Limit {
        /// RFC 5321 §4.5.3.1.2.
        package static let domainBytes = 255
        /// RFC 1035 §2.3.4.
        package static let labelBytes = 63
    }

    /// `text` in lower case and A-labels; nil if it is not the name of a domain.
    package static func ascii(_ text: String) -> String? {
        var copy = text
        return copy.withUTF8 { bytes in
            Self.ascii(UnsafeRawBufferPointer(bytes)[...])
                .map { String(decoding: $0, as: UTF8.self) }
        }
    }

    /// The address in `[192.0.2.1]` or `[IPv6:2001:db8::1]`; nil for anything else.
    package static func address(inLiteral text: some StringProtocol) -> IPAddress? {
        guard text.utf8.first == UInt8(ascii: "["), text.last == "]" else {
            return nil
        }
        let inner = text.dropFirst().dropLast()
        if inner.utf8.count > 5, inner.prefix(5).lowercased() == "ipv6:" {
            let rest = inner.dropFirst(5)
            return rest.utf8.contains(UInt8(ascii: ":")) ? IPAddress(rest) : nil
        }
        return inner.utf8.contains(UInt8(ascii: ":")) ? nil : IPAddress(inner)
    }

    /// `[192.0.2.1]` or `[IPv6:2001:db8::1]` (RFC 5321 §4.1.3).
    package static func literal(_ address: IPAddress) -> String {
        address.isV4 ? "[\(address)]" : "[IPv6:\(address)]"
    }

    /// The normalization that a domain needs.
    package enum Shape {
        /// Already canonical.
        case exact
        /// Letters to be made lower case, nothing else.
        case upperCase
        /// Holds labels of Unicode.
        case international
        case malformed
    }

    /// Classifies `bytes` in a single pass.
    package static func shape(_ bytes: Slice<UnsafeRawBufferPointer>) -> Shape {
        guard !bytes.isEmpty, bytes.count <= Limit.domainBytes else { return .malformed }
        var hasUpper = false
        var hasHigh = false
        var label = 0
        var last: UInt8 = UInt8(ascii: ".")
        // Iterate over the buffer: in unspecialized code, a slice allocates at each step.
        for byte in UnsafeRawBufferPointer(rebasing: bytes) {
            if byte == UInt8(ascii: ".") {
                guard label > 0, last != UInt8(ascii: "-") else { return .malformed }
                label = 0
            } else {
                if byte >= 0x80 {
                    hasHigh = true
                } else {
                    guard Self.isNameByte(byte), byte != UInt8(ascii: "-") || label > 0 else {
                        return .malformed
                    }
                    if byte &- 0x41 < 26 { hasUpper = true }
                }
                label += 1
                if label > Limit.labelBytes && !hasHigh { return .malformed }
            }
            last = byte
        }
        guard label > 0, last != UInt8(ascii: "-") else { return .malformed }
        return hasHigh ? .international : hasUpper ? .upperCase : .exact
    }

    /// A letter, digit, hyphen or underscore. Real host names contain underscores.
    private static func isNameByte(_ byte: UInt8) -> Bool {
        switch byte {
        case 0x30...0x39, 0x41...0x5A, 0x61...0x7A, UInt8(ascii: "-"), UInt8(ascii: "_"): true
        case _: false
        }
    }

    private static func lower(_ byte: UInt8) -> UInt8 { byte &- 0x41 < 26 ? byte | 0x20 : byte }

    /// The bytes of the normal spelling; nil if it is not a domain.
    package static func ascii(_ bytes: Slice<UnsafeRawBufferPointer>) -> [UInt8]? {
        switch Self.shape(bytes) {
        case .exact: return Array(bytes)
        case .upperCase: return bytes.map(Self.lower)
        case .malformed: return nil
        case .international: break
        }
        guard let text = String(validating: bytes, as: UTF8.self), let result = IDNA.aLabels(text)
        else { return nil }
        // Check again: mapping may have produced invalid ASCII.
        let isExact = result.withUnsafeBytes { Self.shape($0[...]) == .exact }
        return isExact ? result : nil
    }
}
