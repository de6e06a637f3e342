// OriginalRecipient.swift - the address that a sender wrote, after an alias has replaced it.
//
// It travels as ORCPT, which the queue stores and the next host is told.
// Standard  RFC 3461 §4.2, §5.2.7 (forwarding and aliases); RFC 6533 §3 (utf-8 addresses).

extension Recipient {
    /// The address in ORCPT; nil if there is none, or if it is this recipient's own.
    ///
    /// `apply` calls it, so it does not depend on the runtime's Unicode version.
    package var original: String? {
        guard let bytes = self.orcpt?.utf8, let cut = bytes.firstIndex(of: UInt8(ascii: ";")) else {
            return nil
        }
        let (type, value) = (bytes[..<cut].map(Syntax.lower), Substring(bytes[cut...].dropFirst()))
        let address: [UInt8]?
        if type.elementsEqual("utf-8".utf8) {
            address = Self.unescaped(Array(value.utf8)[...])
        } else {
            address = type.elementsEqual("rfc822".utf8) ? Xtext.decode(value) : nil
        }
        guard let address, !address.contains(where: { $0 < 0x20 || $0 == 0x7F }),
            !address.lazy.map(Syntax.lower).elementsEqual(self.address.utf8.lazy.map(Syntax.lower))
        else { return nil }
        return String(validating: address, as: UTF8.self)
    }

    /// The recipients that take this one's place.
    package func replaced(by targets: [String]) -> [Recipient] {
        let orcpt = self.orcpt ?? Self.orcpt(for: self.address)
        return targets.enumerated().map { index, address in
            var notify = self.notify
            // The sender has asked for one report of success (RFC 3461 §5.2.7.3).
            if index > 0, notify.remove(.success) != nil, notify == .explicit {
                notify.insert(.never)
            }
            return Recipient(
                address: address, notify: notify,
                orcpt: address == self.address ? self.orcpt : orcpt)
        }
    }

    /// Nil if it would be too long.
    private static func orcpt(for address: String) -> String? {
        let text =
            address.isASCII
            ? "rfc822;\(Xtext.encode(address))" : "utf-8;\(Self.escaped(address))"
        return text.utf8.count <= Parameters.Limit.orcptBytes ? text : nil
    }

    /// The ASCII form of RFC 6533 §3.
    static func escaped(_ address: String) -> String {
        address.unicodeScalars.map { scalar in
            scalar.isASCII && !" \\+=".unicodeScalars.contains(scalar)
                ? String(scalar) : "\\x{\(String(scalar.value, radix: 16, uppercase: true))}"
        }.joined()
    }

    /// The reverse of `escaped`; nil if an escape is not valid.
    package static func unescaped(_ text: ArraySlice<UInt8>) -> [UInt8]? {
        var (rest, result) = (text, [UInt8]())
        while let byte = rest.first {
            guard rest.starts(with: "\\x{".utf8) else {
                result.append(byte)
                rest.removeFirst()
                continue
            }
            let digits = rest.dropFirst(3).prefix { $0 != UInt8(ascii: "}") }
            guard let value = UInt32(String(decoding: digits, as: UTF8.self), radix: 16),
                let scalar = Unicode.Scalar(value)
            else { return nil }
            result += String(scalar).utf8
            rest = rest.dropFirst(digits.count + 4)
        }
        return result
    }
}
