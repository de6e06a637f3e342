// LegacyEvidence.swift - first refusals and the sites' shares, below `FeatureLevel.tables`.
//
// Limits    `firstBouncesMax` addresses refused once and `sitesMax` sites; then the older half
//           goes.
// See       Messages/BounceSuppression, which has the rule.

import Primitives

struct LegacyEvidence {
    static let firstBouncesMax = 100_000
    static let sitesMax = 10_000

    /// Both are sorted by hash. A site enters with its first refusal.
    private(set) var firstBounces: [FirstBounce] = []
    private(set) var sites: [SiteRefusals] = []

    init() {}

    var hasFirstBounces: Bool { !self.firstBounces.isEmpty }

    private func firstBounce(_ hash: UInt64) -> (index: Int, exists: Bool) {
        let index = self.firstBounces.leadingCount { $0.hash < hash }
        return (index, index < self.firstBounces.count && self.firstBounces[index].hash == hash)
    }

    private func site(_ hash: UInt64) -> (index: Int, exists: Bool) {
        let index = self.sites.leadingCount { $0.hash < hash }
        return (index, index < self.sites.count && self.sites[index].hash == hash)
    }

    mutating func delivered(at site: String) {
        guard case (let index, true) = self.site(SiteRefusals.hash(site)) else { return }
        self.sites[index].add(isRefusal: false)
    }

    mutating func clearBounce(_ address: String) {
        if case (let index, true) = self.firstBounce(FirstBounce.hash(address)) {
            self.firstBounces.remove(at: index)
        }
    }

    mutating func forget(since time: QueueTime) {
        self.firstBounces.removeAll { $0.refusedAt >= time }
    }

    /// - Returns: whether the address is to be suppressed.
    mutating func refused(
        _ address: String, at site: String, interval: Duration, now: QueueTime
    ) -> Bool {
        self.makeRoom()
        let (hash, siteHash) = (FirstBounce.hash(address), SiteRefusals.hash(site))
        let (row, isKnown) = self.site(siteHash)
        if !isKnown { self.sites.insert(SiteRefusals(hash: siteHash, refusedAt: now), at: row) }
        self.sites[row].refusedAt = now
        let (index, exists) = self.firstBounce(hash)
        // Much mail to one dead address says nothing about its site.
        if !exists || now - self.firstBounces[index].refusedAt >= interval {
            self.sites[row].add(isRefusal: true)
        }
        guard !self.sites[row].isSurging else { return false }
        guard exists else {
            self.firstBounces.insert(FirstBounce(hash: hash, refusedAt: now), at: index)
            return false
        }
        let age = now - self.firstBounces[index].refusedAt
        guard age <= FirstBounce.lifetime else {
            self.firstBounces[index].refusedAt = now
            return false
        }
        if age >= interval { self.firstBounces.remove(at: index) }
        return age >= interval
    }

    private mutating func makeRoom() {
        if self.firstBounces.count >= Self.firstBouncesMax {
            let median = self.firstBounces.map(\.refusedAt).sorted()[Self.firstBouncesMax / 2]
            self.firstBounces.removeAll { $0.refusedAt <= median }
        }
        if self.sites.count >= Self.sitesMax {
            let median = self.sites.map(\.refusedAt).sorted()[Self.sitesMax / 2]
            self.sites.removeAll { $0.refusedAt <= median }
        }
    }

    func encode(into writer: inout ByteWriter) {
        writer.varint(self.firstBounces.count)
        for firstBounce in self.firstBounces {
            writer.u64(firstBounce.hash)
            writer.varint(firstBounce.refusedAt.milliseconds)
        }
        writer.varint(self.sites.count)
        for site in self.sites {
            writer.u64(site.hash)
            writer.varint(site.refusedAt.milliseconds)
            writer.varint(UInt64(site.recent))
            writer.varint(UInt64(site.usual))
        }
    }

    init(from reader: inout ByteReader) throws(CodecError) {
        for _ in 0..<(try reader.count(atMost: Self.firstBouncesMax)) {
            self.firstBounces.append(
                FirstBounce(
                    hash: try reader.u64(), refusedAt: QueueTime(milliseconds: try reader.varint()))
            )
        }
        for _ in 0..<(try reader.count(atMost: Self.sitesMax)) {
            self.sites.append(
                SiteRefusals(
                    hash: try reader.u64(), refusedAt: QueueTime(milliseconds: try reader.varint()),
                    recent: Int64(try reader.count(atMost: Int(SiteRefusals.whole))),
                    usual: Int64(try reader.count(atMost: Int(SiteRefusals.whole)))))
        }
    }
}
