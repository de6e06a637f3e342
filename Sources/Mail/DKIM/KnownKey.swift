// KnownKey.swift - identifies a DKIM key, and lists such keys. It holds no secret.
//
// Format    a list is its keys one after the other: domain, selector, u8 kind, varint time of the
//           file (ms), blob fingerprint.

package import OpenSSL
package import Primitives
package import QueueModel

package struct KeyName: Hashable, Sendable, CustomStringConvertible {
    package let domain: String
    package let selector: String

    /// Converts to lower case and A-labels. Returns nil if the DNS cannot hold such a name.
    package init?(domain: String, selector: String) {
        let bare = domain.hasSuffix(".") ? String(domain.dropLast()) : domain
        // Selectors with an underscore break the grammar, but are in use.
        let plain = String(selector.map { $0 == "_" ? "x" : $0 })
        guard let domain = DomainName.ascii(bare), domain.contains("."), !domain.hasPrefix("["),
            !selector.hasPrefix("["), DomainName.ascii(plain) == plain.lowercased()
        else { return nil }
        self.domain = domain
        self.selector = selector.lowercased()
        guard self.recordName.utf8.count <= 253 else { return nil }
    }

    package var recordName: String { "\(self.selector)._domainkey.\(self.domain)" }
    package var description: String { "\(self.domain)/\(self.selector)" }
}

extension PublicKey.Kind {
    /// As `k=` and `a=` spell it.
    package var name: String {
        switch self {
        case .rsa: "rsa"
        case .ed25519: "ed25519"
        }
    }
}

package struct KnownKey: Hashable, Sendable {
    package let name: KeyName
    package let kind: PublicKey.Kind
    package let fingerprint: [UInt8]

    package init(_ name: KeyName, kind: PublicKey.Kind, fingerprint: [UInt8]) {
        self.name = name
        self.kind = kind
        self.fingerprint = fingerprint
    }
}

/// A key and the modification time of its file, which says which of two keys is newer.
package struct DatedKey: Hashable, Sendable {
    package let key: KnownKey
    package let time: WallTime

    package init(_ key: KnownKey, time: WallTime) {
        self.key = key
        self.time = time
    }

    /// Sorts by time, and then by selector. A key that occurs twice is as old as its older file.
    package static func newestFirst(_ list: [DatedKey]) -> [DatedKey] {
        let times = Dictionary(list.map { ($0.key, $0.time) }, uniquingKeysWith: min)
        return times.map { DatedKey($0.key, time: $0.value) }.sorted { a, b in
            let (first, second) = ((a.time, a.key.name.selector), (b.time, b.key.name.selector))
            if first != second { return first > second }
            return a.key.fingerprint.lexicographicallyPrecedes(b.key.fingerprint)
        }
    }

    /// Returns the key files that a node has announced while it ran release 0.6.0.
    package static func announced(in list: KeyList) -> [DatedKey] {
        // That release ignores a malformed list too.
        (try? Self.decode(list.bytes)) ?? []
    }

    package static func encode(_ list: [DatedKey]) -> [UInt8] {
        var writer = ByteWriter()
        for entry in list {
            writer.string(entry.key.name.domain)
            writer.string(entry.key.name.selector)
            writer.u8(entry.key.kind.rawValue)
            writer.varint(UInt64(max(0, entry.time.milliseconds)))
            writer.blob(entry.key.fingerprint)
        }
        return writer.bytes
    }

    /// Skips keys of a kind that only a later release knows.
    package static func decode(_ bytes: [UInt8]) throws(CodecError) -> [DatedKey] {
        var reader = ByteReader(bytes)
        var list: [DatedKey] = []
        while reader.remaining > 0 {
            let name = KeyName(domain: try reader.string(), selector: try reader.string())
            let kind = PublicKey.Kind(rawValue: try reader.u8())
            let time = WallTime(milliseconds: Int64(try reader.count(atMost: .max)))
            let fingerprint = try reader.blob(atMost: 32)
            guard let name, let kind else { continue }
            list.append(DatedKey(KnownKey(name, kind: kind, fingerprint: fingerprint), time: time))
        }
        return list
    }
}
