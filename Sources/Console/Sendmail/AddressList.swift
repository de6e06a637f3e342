// AddressList.swift - envelope addresses from a list as people write it (RFC 5322 §3.4).

import SMTP

enum AddressList {
    /// The addresses in the value of a header field, which may have none.
    static func addresses(inField value: ArraySlice<UInt8>) throws(CommandFailure) -> [String] {
        let found = Self.withMissingCommas(value).withUnsafeBytes { bytes in
            var spans = AddressSpans(bytes)
            var found: [[UInt8]] = []
            while let span = spans.next() { found.append(Array(bytes[span])) }
            return found
        }
        return try found.filter { !$0.isEmpty }.map { bytes throws(CommandFailure) in
            guard let text = String(validating: bytes, as: UTF8.self), let path = Path.address(text)
            else { throw Self.invalid(String(decoding: bytes, as: UTF8.self)) }
            return path.address
        }
    }

    /// Separates `a@x b@x` and `<a@x> <b@x>`, of which AddressSpans would skip addresses.
    private static func withMissingCommas(_ value: ArraySlice<UInt8>) -> [UInt8] {
        var result: [UInt8] = []
        var (isQuoted, isEscaped, isInAngle, commentDepth) = (false, false, false, 0)
        var (hasAddress, hasAngle) = (false, false)
        var blankAfterAddress: Int?
        for byte in value {
            switch Unicode.Scalar(byte) {
            case _ where isEscaped: isEscaped = false
            case "\\": isEscaped = true
            case "\"" where commentDepth == 0: isQuoted.toggle()
            case _ where isQuoted: break
            case "(": commentDepth += 1
            case ")" where commentDepth > 0: commentDepth -= 1
            case _ where commentDepth > 0: break
            case ">": isInAngle = false
            case _ where isInAngle: break
            case "<":
                if hasAngle { result.append(UInt8(ascii: ",")) }
                (isInAngle, hasAngle, hasAddress, blankAfterAddress) = (true, true, true, nil)
            case "@":
                if let blankAfterAddress { result[blankAfterAddress] = UInt8(ascii: ",") }
                (hasAngle, hasAddress, blankAfterAddress) = (false, true, nil)
            case " ", "\t", "\n": if hasAddress { blankAfterAddress = result.count }
            case ",", ";": (hasAngle, hasAddress, blankAfterAddress) = (false, false, nil)
            case _: break
            }
            result.append(byte)
        }
        return isInAngle ? result + [UInt8(ascii: ">")] : result
    }

    /// At least one address.
    static func addresses(in text: String) throws(CommandFailure) -> [String] {
        let found = try Self.addresses(inField: ArraySlice(text.utf8))
        guard !found.isEmpty else { throw Self.invalid(text) }
        return found
    }

    /// A quoted string on one line (RFC 5322 §3.2.4).
    static func quoted(_ text: String) -> String {
        let escaped = Human.safe(text).unicodeScalars.map {
            $0 == "\"" || $0 == "\\" ? "\\\($0)" : "\($0)"
        }
        return "\"\(escaped.joined())\""
    }

    private static func invalid(_ text: String) -> CommandFailure {
        CommandFailure(
            .badData, "\(Self.quoted(text)) is not an address; write it like ann@example.org")
    }
}
