// TagList.swift - the `name=value; …` syntax of signatures and DNS records (RFC 6376 §3.2).

package struct TagList: Sendable {
    private var values: [String: String] = [:]
    package private(set) var firstName: String?

    /// Drops all whitespace. Returns nil if a tag has no `=` or occurs twice.
    package init?(_ bytes: some Sequence<UInt8>) {
        for tag in bytes.filter({ $0 > 0x20 }).split(separator: UInt8(ascii: ";")) {
            guard let equals = tag.firstIndex(of: UInt8(ascii: "=")) else { return nil }
            let name = String(decoding: tag[..<equals], as: UTF8.self)
            let value = String(decoding: tag[(equals + 1)...], as: UTF8.self)
            guard self.values.updateValue(value, forKey: name) == nil else { return nil }
            self.firstName = self.firstName ?? name
        }
    }

    package subscript(name: String) -> String? { self.values[name] }

    /// A value that is a list with colons, in lower case.
    func list(_ name: String) -> [Substring]? { self[name]?.lowercased().split(separator: ":") }
}
