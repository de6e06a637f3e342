// LegacyEvidence.swift - first refusals and the sites' shares, below `FeatureLevel.tables`.
//
// Limits    `suspectsMax` addresses refused once and `sitesMax` sites; then the older half goes.
// See       Messages/SuppressionEvidence, which has the rule.

import Primitives

struct LegacyEvidence {
    static let suspectsMax = 100_000
    static let sitesMax = 10_000

    /// Both are sorted by hash. A site enters with its first refusal.
    private(set) var suspects: [Suspect] = []
    private(set) var sites: [SiteRefusals] = []

    init() {}

    var hasSuspects: Bool { !self.suspects.isEmpty }

    private func suspect(_ hash: UInt64) -> (index: Int, exists: Bool) {
        let index = self.suspects.leadingCount { $0.hash < hash }
        return (index, index < self.suspects.count && self.suspects[index].hash == hash)
    }

    private func site(_ hash: UInt64) -> (index: Int, exists: Bool) {
        let index = self.sites.leadingCount { $0.hash < hash }
        return (index, index < self.sites.count && self.sites[index].hash == hash)
    }

    mutating func delivered(at site: String) {
        guard case (let index, true) = self.site(SiteRefusals.hash(site)) else { return }
        self.sites[index].add(isRefusal: false)
    }

    mutating func acquit(_ address: String) {
        if case (let index, true) = self.suspect(Suspect.hash(address)) {
            self.suspects.remove(at: index)
        }
    }

    mutating func forget(since time: QueueTime) { self.suspects.removeAll { $0.refusedAt >= time } }

    /// - Returns: whether the address is to be suppressed.
    mutating func refused(
        _ address: String, at site: String, interval: Duration, now: QueueTime
    ) -> Bool {
        self.makeRoom()
        let (hash, siteHash) = (Suspect.hash(address), SiteRefusals.hash(site))
        let (row, isKnown) = self.site(siteHash)
        if !isKnown { self.sites.insert(SiteRefusals(hash: siteHash, refusedAt: now), at: row) }
        self.sites[row].refusedAt = now
        let (index, exists) = self.suspect(hash)
        // Much mail to one dead address says nothing about its site.
        if !exists || now - self.suspects[index].refusedAt >= interval {
            self.sites[row].add(isRefusal: true)
        }
        guard !self.sites[row].isSurging else { return false }
        guard exists else {
            self.suspects.insert(Suspect(hash: hash, refusedAt: now), at: index)
            return false
        }
        let age = now - self.suspects[index].refusedAt
        guard age <= Suspect.lifetime else {
            self.suspects[index].refusedAt = now
            return false
        }
        if age >= interval { self.suspects.remove(at: index) }
        return age >= interval
    }

    private mutating func makeRoom() {
        if self.suspects.count >= Self.suspectsMax {
            let median = self.suspects.map(\.refusedAt).sorted()[Self.suspectsMax / 2]
            self.suspects.removeAll { $0.refusedAt <= median }
        }
        if self.sites.count >= Self.sitesMax {
            let median = self.sites.map(\.refusedAt).sorted()[Self.sitesMax / 2]
            self.sites.removeAll { $0.refusedAt <= median }
        }
    }

    func encode(into writer: inout ByteWriter) {
        writer.varint(self.suspects.count)
        for suspect in self.suspects {
            writer.u64(suspect.hash)
            writer.varint(suspect.refusedAt.milliseconds)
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
        for _ in 0..<(try reader.count(atMost: Self.suspectsMax)) {
            self.suspects.append(
                Suspect(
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
