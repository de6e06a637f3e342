// Syntax.swift - names, endpoints, sizes and durations as people write them.
//
// Standard  RFC 1123 §2.1 and RFC 1035 §2.3.4 (host names); RFC 3986 §3.2.2 (brackets).

import Primitives

/// Small grammars of single values.
package enum Syntax {
    /// A domain in lower case, labels of Unicode as A-labels; nil: not one. A dot at the end is
    /// dropped.
    package static func domain(_ text: String) -> String? {
        var name = text.hasSuffix(".") ? text.dropLast() : text[...]
        let isASCII = name.utf8.allSatisfy { $0 < 0x80 }
        guard let ascii = isASCII ? name.lowercased() : DomainName.ascii(String(name)) else {
            return nil
        }
        name = ascii[...]
        guard (1...253).contains(name.utf8.count), IPAddress(name) == nil else { return nil }
        let labels = name.utf8.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
        let hyphen = UInt8(ascii: "-")
        for label in labels {
            guard (1...63).contains(label.count), label.first != hyphen, label.last != hyphen,
                label.allSatisfy({ isLetterOrDigit($0) || $0 == hyphen || $0 == 0x5F })
            else { return nil }
        }
        if let last = labels.last, last.allSatisfy({ (0x30...0x39).contains($0) }) { return nil }
        return String(name)
    }

    package static func domainPattern(_ text: String, allowAll: Bool) -> String? {
        if text == "*" { return allowAll ? text : nil }
        if text.hasPrefix("*.") { return Self.domain(String(text.dropFirst(2))).map { "*." + $0 } }
        return Self.domain(text)
    }

    /// A field name (RFC 5322 §3.6.8) without which a message is still valid and readable.
    package static func isRemovableField(_ text: String) -> Bool {
        let needed = ["from", "date", "content-type", "content-transfer-encoding"]
        return Self.isFieldName(text) && !needed.contains(text.lowercased())
    }

    static func isFieldName(_ text: String) -> Bool {
        (1...76).contains(text.utf8.count)
            && text.utf8.allSatisfy { isLetterOrDigit($0) || "-_.".utf8.contains($0) }
    }

    static func isName(_ text: String) -> Bool {
        (1...63).contains(text.utf8.count)
            && text.utf8.allSatisfy {
                isLetterOrDigit($0) || $0 == UInt8(ascii: "-") || $0 == UInt8(ascii: "_")
                    || $0 == UInt8(ascii: ".")
            }
    }

    package static func mailbox(_ text: String) -> String? {
        guard let at = text.lastIndex(of: "@"), at != text.startIndex,
            (1...64).contains(text[..<at].utf8.count),
            text[..<at].utf8.allSatisfy({ $0 > 0x20 && $0 != 0x7F }),
            let domain = Self.domain(String(text[text.index(after: at)...]))
        else { return nil }
        return "\(text[..<at])@\(domain)"
    }

    /// A mailbox without quotes; `*` alone in front of the @, and `*.` behind it.
    package static func addressPattern(_ text: String, allowSubdomains: Bool) -> String? {
        guard let at = text.lastIndex(of: "@") else { return nil }
        let domain = text[text.index(after: at)...]
        let isBelow = allowSubdomains && domain.hasPrefix("*.")
        let local = text[..<at]
        let isPlain = local.utf8.allSatisfy {
            isLetterOrDigit($0) || ".!#$%&'+-/=?^_{|}~".utf8.contains($0)
        }
        guard local == "*" || isPlain && (1...64).contains(local.utf8.count),
            let name = Self.domain(String(isBelow ? domain.dropFirst(2) : domain))
        else { return nil }
        return "\(local)@\(isBelow ? "*." : "")\(name)"
    }

    /// "192.0.2.53", "::1@5353", "fe80::1%eth0".
    static func dnsServer(_ text: String) -> Bool {
        let parts = text.split(separator: "@", omittingEmptySubsequences: false)
        let place = parts[0].split(separator: "%", omittingEmptySubsequences: false)
        guard parts.count <= 2, place.count <= 2, let address = IPAddress(place[0]) else {
            return false
        }
        // The name of an interface.
        if place.count == 2, address.isV4 || !(1...15).contains(place[1].utf8.count) {
            return false
        }
        return parts.count == 1 || (port(parts[1]) ?? 0) > 0
    }

    /// "host:port", "[::1]:25"; with `defaultPort` the port may be left out. The host is an
    /// address or a name.
    package static func endpoint(_ text: some StringProtocol, defaultPort: Int? = nil) -> Endpoint?
    {
        if text.hasPrefix("[") {
            guard let close = text.firstIndex(of: "]") else { return nil }
            let host = String(text[text.index(after: text.startIndex)..<close])
            guard host.contains(":"), IPAddress(host) != nil else { return nil }
            let rest = text[text.index(after: close)...]
            return Self.endpoint(host: host, rest: rest, defaultPort: defaultPort)
        }
        let cut = text.firstIndex(of: ":") ?? text.endIndex
        let host = String(text[..<cut])
        guard let name = IPAddress(host) != nil ? host : Self.domain(host) else { return nil }
        return Self.endpoint(host: name, rest: text[cut...], defaultPort: defaultPort)
    }

    /// Like `endpoint`, for the server of a URL. It notes the final dot of a name.
    static func server(_ text: Substring, defaultPort: Int) -> Endpoint? {
        var server = Self.endpoint(text, defaultPort: defaultPort)
        server?.isAbsolute = text.prefix { $0 != ":" }.hasSuffix(".")
        return server
    }

    private static func endpoint(
        host: String, rest: some StringProtocol, defaultPort: Int?
    ) -> Endpoint? {
        if rest.isEmpty { return defaultPort.map { Endpoint(host: host, port: $0) } }
        guard rest.hasPrefix(":"), let port = Self.port(rest.dropFirst()) else { return nil }
        return Endpoint(host: host, port: port)
    }

    private static func port(_ text: some StringProtocol) -> Int? {
        guard (1...5).contains(text.utf8.count),
            text.utf8.allSatisfy({ (0x30...0x39).contains($0) }), let port = Int(text),
            port <= 65_535
        else { return nil }
        return port
    }

    private static func isLetterOrDigit(_ byte: UInt8) -> Bool {
        (0x61...0x7A).contains(byte) || (0x41...0x5A).contains(byte)
            || (0x30...0x39).contains(byte)
    }
}

/// Sizes and durations: a whole number and a unit. Console's filters read them too.
package enum Quantity {
    private static let sizes: [(unit: String, bytes: Int)] = [
        ("GB", 1_000_000_000), ("MB", 1_000_000), ("KB", 1000),
        ("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10), ("B", 1),
    ]
    private static let spans: [(unit: String, milliseconds: Int)] = [
        ("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1000), ("ms", 1),
    ]

    /// "25MB" in bytes; nil: not a size. Capitals do not matter.
    package static func bytes(_ text: String) -> Int? {
        Self.read(text.lowercased(), Self.sizes.map { ($0.unit.lowercased(), $0.bytes) })
    }

    /// "90s"; nil: not a duration.
    package static func duration(_ text: String) -> Duration? {
        Self.read(text, Self.spans.map { ($0.unit, $0.milliseconds) }).map { .milliseconds($0) }
    }

    /// With the largest unit that gives a whole number.
    package static func print(bytes: Int) -> String {
        for (unit, size) in Self.sizes where bytes >= size && bytes % size == 0 {
            return "\(bytes / size)\(unit)"
        }
        return "\(bytes)B"
    }

    /// With the largest unit that gives a whole number; zero is "0s".
    package static func print(_ duration: Duration) -> String {
        let milliseconds = Int(duration.inMilliseconds)
        for (unit, span) in Self.spans where milliseconds >= span && milliseconds % span == 0 {
            return "\(milliseconds / span)\(unit)"
        }
        return "\(milliseconds / 1000)s"
    }

    private static func read(_ text: String, _ units: [(String, Int)]) -> Int? {
        let digits = text.prefix { ("0"..."9").contains($0) }
        let unit = text[digits.endIndex...]
        guard let number = Int(digits), let scale = units.first(where: { $0.0 == unit })?.1
        else { return nil }
        let (product, overflow) = number.multipliedReportingOverflow(by: scale)
        return overflow ? nil : product
    }
}
