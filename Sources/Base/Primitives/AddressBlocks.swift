// AddressBlocks.swift - how much public address space a list of ranges covers.
//
// Takes     ranges that may overlap.
// Gives     the size of their union, excluding private and reserved addresses.
// Standard  RFC 1918, RFC 6598, RFC 4193, RFC 6890 (what is not of the public internet).

extension AddressRange {
    /// The base address with its host bits cleared: 10.0.0.0 for 10.1.2.3/8.
    package var network: IPAddress {
        let width = self.base.isV4 ? 32 : 64
        let cut = { (word: UInt64, bits: Int) -> UInt64 in
            bits <= 0 ? 0 : word & ~((1 << UInt64(width - bits)) - 1)
        }
        if self.base.isV4 {
            return IPAddress(v4: UInt32(cut(self.base.low, self.prefix)))
        }
        return IPAddress(
            v6: cut(self.base.high, min(64, self.prefix)), cut(self.base.low, self.prefix - 64))
    }
}

/// Counted in addresses for IPv4 and in /48 networks (one site each) for IPv6.
package struct AddressBlocks {
    private static let inner = [
        "0.0.0.0/8", "10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "169.254.0.0/16",
        "172.16.0.0/12", "192.168.0.0/16", "198.18.0.0/15", "224.0.0.0/3", "::/16", "fc00::/6",
    ].compactMap { AddressRange($0) }

    private let ranges: [AddressRange]

    package init(_ ranges: [AddressRange]) { self.ranges = ranges }

    /// Whether the public IPv4 or IPv6 coverage is at least that of one range with this prefix.
    package func coverAtLeast(v4Prefix: Int, v6Prefix: Int) -> Bool {
        self.size(isV4: true) >> UInt64(32 - v4Prefix) > 0
            || self.size(isV4: false) >> UInt64(48 - v6Prefix) > 0
    }

    private func size(isV4: Bool) -> UInt64 {
        Self.union(self.ranges + Self.inner, isV4) - Self.union(Self.inner, isV4)
    }

    private static func union(_ ranges: [AddressRange], _ isV4: Bool) -> UInt64 {
        let spans = ranges.filter { $0.base.isV4 == isV4 }.map { range in
            let start = isV4 ? range.network.low : range.network.high >> 16
            let bits = isV4 ? 32 - range.prefix : max(0, 48 - range.prefix)
            return (start: start, end: start + 1 << UInt64(bits))
        }
        var size: UInt64 = 0
        var reached: UInt64 = 0
        for span in spans.sorted(by: { $0.start < $1.start }) where span.end > reached {
            size += span.end - max(span.start, reached)
            reached = span.end
        }
        return size
    }
}

extension IPAddress {
    /// RFC 1918, 6598, 3927, 7335, 4193 and 4291. Debian gives a machine's own name 127.0.1.1.
    /// Clouds give pods the ranges of RFC 2544 and RFC 1112 §4, which the Internet does not route.
    private static let privateRanges = [
        "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "169.254.0.0/16",
        "192.0.0.0/29", "198.18.0.0/15", "240.0.0.0/4", "fc00::/7", "fe80::/10", "127.0.1.1",
    ].compactMap { AddressRange($0) }

    /// Whether receivers on the Internet see another address in its place.
    package var isPrivate: Bool { Self.privateRanges.contains { $0.contains(self) } }

    /// Whether receivers on the Internet can see mail come from this address.
    package var isPublic: Bool { !self.isPrivate && !self.isLoopback && !self.isUnspecified }
}

extension [IPAddress] {
    /// The public address that stands for a machine with these source addresses. Behind NAT, a
    /// public IPv6 address does not, because other machines may share the IPv4 address.
    package var publicAddress: IPAddress? {
        (self.first(where: \.isV4) ?? self.first).flatMap { $0.isPublic ? $0 : nil }
    }
}
