// BootstrapMessage.swift - the messages that nodes exchange until a cluster exists.
//
// Takes     bytes from a peer authenticated by its certificate.
// Gives     messages; a CodecError for malformed bytes.
// Fresh     a message is fresh only if it echoes the token that the receiver issued to this sender
//           during this boot, and no disk seen later under the same name has echoed one. A dead
//           process gets no token, so its delayed messages are recognised as stale in any order.
// Limits    `BootstrapRecord.membersMax` seeds, `SeedList.addressBytesMax` bytes an address.
// Standard  Docs/Internals/Formats.md, "Bootstrap".

package import Primitives
package import Raft

/// `cluster.seeds` from this node's settings file.
package struct SeedList: Hashable, Sendable {
    package struct Seed: Hashable, Sendable {
        package var name: NodeName
        /// Host and port, as written.
        package var address: String
        package init(name: NodeName, address: String) {
            self.name = name
            self.address = address
        }
        package var text: String { "\(self.name)@\(self.address)" }
    }

    /// A host name of 253 bytes, brackets and a port.
    package static let addressBytesMax = 320

    package var seeds: [Seed]

    package init(_ seeds: [Seed]) { self.seeds = seeds }

    package var names: [NodeName] { self.seeds.map(\.name) }
    package func index(of name: NodeName) -> Int? { self.seeds.firstIndex { $0.name == name } }

    /// For operators to compare. The code compares the full lists.
    package var digest: UInt64 {
        var hash = StableHash()
        for seed in self.seeds {
            hash.add(seed.name)
            hash.add(seed.address)
        }
        return hash.value
    }

    /// Describes how `other` differs: extra seeds, missing seeds, or only the order.
    package func difference(to other: SeedList) -> String {
        let more = other.seeds.filter { !self.seeds.contains($0) }.map { "names \($0.text)" }
        let less = self.seeds.filter { !other.seeds.contains($0) }.map { "lacks \($0.text)" }
        if more.isEmpty && less.isEmpty { return "has another order" }
        return (more + less).joined(separator: ", ")
    }
}

/// Proves that the bearer has heard from the issuer's current boot.
package struct BootstrapToken: Hashable, Sendable {
    /// The issuer's incarnation.
    package var incarnation: Incarnation
    package var boot: BootNumber
    /// The disk it was issued to; 0 if the issuer has not heard from the receiver yet.
    package var bearer: Incarnation
    package init(incarnation: Incarnation, boot: BootNumber, bearer: Incarnation) {
        self.incarnation = incarnation
        self.boot = boot
        self.bearer = bearer
    }
}

/// Why a node refuses a record. The raw values are part of the wire format.
package enum BootstrapRefusal: Hashable, Sendable {
    /// The refuser belongs to this cluster, or is about to.
    case otherCluster(ClusterID)
    /// The record names another disk for the refuser. The value is its actual disk.
    case otherIncarnation(Incarnation)
    /// The record's members are not the refuser's seeds.
    case otherSeeds
    /// Another peer belongs to this other cluster. The node must not choose between them.
    case peersDisagree(ClusterID)

    package var sentence: String {
        switch self {
        case .otherCluster(let id): "it belongs to cluster \(Base32.text(id.raw))"
        case .otherIncarnation(let own):
            "the founding record lists a different disk for it (it has \(Base32.text(own.raw)))"
        case .otherSeeds: "its list of seeds has other names or another order"
        case .peersDisagree(let id):
            "another of its peers belongs to cluster \(Base32.text(id.raw))"
        }
    }
    /// For metrics.
    package var label: StaticString {
        switch self {
        case .otherCluster: "other_cluster"
        case .otherIncarnation: "other_incarnation"
        case .otherSeeds: "other_seeds"
        case .peersDisagree: "peers_disagree"
        }
    }
}

package struct BootstrapMessage: Hashable, Sendable {
    package struct Announcement: Hashable, Sendable {
        /// 0: none.
        package var cluster: ClusterID
        /// No cluster, no log, and no bootstrap record that is being stored.
        package var isEmpty: Bool
        package var seeds: SeedList
        /// The incarnation that the sender knows of each of its seeds, itself included; 0: none.
        package var view: [Incarnation]
        package init(cluster: ClusterID, isEmpty: Bool, seeds: SeedList, view: [Incarnation]) {
            self.cluster = cluster
            self.isEmpty = isEmpty
            self.seeds = seeds
            self.view = view
        }
    }

    package enum Body: Hashable, Sendable {
        case announce(Announcement)
        /// The receiver is a founding voter in this record.
        case found(BootstrapRecord)
        /// Invites a non-founder to join a cluster that has had a leader.
        case invite(BootstrapRecord)
        /// A nil refusal means that the sender has synced the record.
        case answer(cluster: ClusterID, BootstrapRefusal?)
    }

    /// Maximum encoded size. 64 seeds with the longest names and addresses take 38 KB.
    package static let bytesMax = 64 << 10

    package var from: NodeName
    /// The token that the receiver must echo. It names the sender's incarnation.
    package var token: BootstrapToken
    /// The latest token that the sender got from the receiver, if any.
    package var echo: BootstrapToken?
    package var body: Body

    package init(from: NodeName, token: BootstrapToken, echo: BootstrapToken?, body: Body) {
        self.from = from
        self.token = token
        self.echo = echo
        self.body = body
    }
}

extension BootstrapMessage {
    package func encode(into writer: inout ByteWriter) {
        writer.string(self.from)
        Self.write(&writer, self.token)
        writer.optional(self.echo, Self.write)
        switch self.body {
        case .announce(let words):
            writer.u8(1)
            writer.u64(words.cluster.raw)
            writer.bool(words.isEmpty)
            writer.varint(words.seeds.seeds.count)
            for (i, seed) in words.seeds.seeds.enumerated() {
                writer.string(seed.name)
                writer.string(seed.address)
                writer.u64(words.view[i].raw)
            }
        case .found(let record):
            writer.u8(2)
            record.encode(into: &writer)
        case .invite(let record):
            writer.u8(3)
            record.encode(into: &writer)
        case .answer(let cluster, let refusal):
            writer.u8(4)
            writer.u64(cluster.raw)
            writer.optional(refusal) { writer, refusal in
                let (kind, value) = refusal.raw
                writer.u8(kind)
                writer.u64(value)
            }
        }
    }

    /// Decodes exactly one message; trailing bytes are an error.
    package init(_ bytes: [UInt8]) throws(CodecError) {
        var reader = ByteReader(bytes)
        self = try BootstrapMessage(from: &reader)
        try reader.finish()
    }

    private init(from reader: inout ByteReader) throws(CodecError) {
        self.from = try reader.string(atMost: BootstrapRecord.nameBytesMax)
        self.token = try Self.token(&reader)
        self.echo = try reader.optional(Self.token)
        switch try reader.u8() {
        case 1: self.body = .announce(try Self.announcement(&reader))
        case 2: self.body = .found(try BootstrapRecord(from: &reader))
        case 3: self.body = .invite(try BootstrapRecord(from: &reader))
        case 4:
            let cluster = ClusterID(raw: try reader.u64())
            let refusal = try reader.optional { reader throws(CodecError) in
                try BootstrapRefusal(kind: try reader.u8(), value: try reader.u64())
            }
            self.body = .answer(cluster: cluster, refusal)
        case _: throw .unknown("founding letter")
        }
        guard !self.from.isEmpty else { throw .outOfRange("founding letter") }
    }

    private static func write(_ writer: inout ByteWriter, _ token: BootstrapToken) {
        writer.u64(token.incarnation.raw)
        writer.u64(token.boot)
        writer.u64(token.bearer.raw)
    }

    private static func token(_ reader: inout ByteReader) throws(CodecError) -> BootstrapToken {
        let token = BootstrapToken(
            incarnation: Incarnation(raw: try reader.u64()), boot: try reader.u64(),
            bearer: Incarnation(raw: try reader.u64()))
        guard token.incarnation != .none, token.boot > 0 else { throw .outOfRange("token") }
        return token
    }

    private static func announcement(
        _ reader: inout ByteReader
    ) throws(CodecError) -> Announcement {
        var words = Announcement(
            cluster: ClusterID(raw: try reader.u64()), isEmpty: try reader.bool(),
            seeds: SeedList([]), view: [])
        for _ in 0..<(try reader.count(atMost: BootstrapRecord.membersMax)) {
            let name = try reader.string(atMost: BootstrapRecord.nameBytesMax)
            let address = try reader.string(atMost: SeedList.addressBytesMax)
            words.seeds.seeds.append(SeedList.Seed(name: name, address: address))
            words.view.append(Incarnation(raw: try reader.u64()))
        }
        guard !words.isEmpty || words.cluster.raw == 0 else { throw .outOfRange("emptiness") }
        return words
    }
}

extension BootstrapRefusal {
    fileprivate var raw: (kind: UInt8, value: UInt64) {
        switch self {
        case .otherCluster(let id): (1, id.raw)
        case .otherIncarnation(let own): (2, own.raw)
        case .otherSeeds: (3, 0)
        case .peersDisagree(let id): (4, id.raw)
        }
    }

    fileprivate init(kind: UInt8, value: UInt64) throws(CodecError) {
        switch kind {
        case 1: self = .otherCluster(ClusterID(raw: value))
        case 2: self = .otherIncarnation(Incarnation(raw: value))
        case 3: self = .otherSeeds
        case 4: self = .peersDisagree(ClusterID(raw: value))
        case _: throw .unknown("refusal of a founding")
        }
    }
}
