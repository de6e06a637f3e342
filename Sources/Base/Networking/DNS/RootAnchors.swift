// RootAnchors.swift - the DNS root's trust anchors, for nodes without `dns.trust_anchor`.
//
// Source    IANA, https://data.iana.org/root-anchors/root-anchors.xml (RFC 7958).

enum RootAnchors {
    /// KSK-2017 and KSK-2024.
    static let builtIn = [
        ". IN DS 20326 8 2 E06D44B80B8F1D39A95C0B0D7C65D08458E880409BBC683457104237C7F8EC8D",
        ". IN DS 38696 8 2 683D2D0ACB8C9B712A1948B27F741219298D0A450D612C483AF444A4C0FB2B16",
    ]

    /// The package dns-root-data has this file. The distribution updates it before a key changes.
    static let systemFile = "/usr/share/dns/root.ds"

    /// The built-in anchors and the well-formed ones of `text`. One bad line would stop libunbound.
    static func all(with text: String) -> [String] {
        let found = text.split(whereSeparator: \.isNewline).compactMap { line -> String? in
            let words = line.split(whereSeparator: \.isWhitespace)
            let data = Array(words.drop { $0 != "DS" }.dropFirst())
            guard words.first == ".", data.count == 4, UInt16(data[0]) != nil,
                UInt8(data[1]) != nil, UInt8(data[2]) != nil, [64, 96].contains(data[3].count),
                data[3].allSatisfy({ $0.isASCII && $0.isHexDigit })
            else { return nil }
            return ". IN DS " + data.joined(separator: " ").uppercased()
        }
        return Self.builtIn + found.filter { !Self.builtIn.contains($0) }
    }
}
