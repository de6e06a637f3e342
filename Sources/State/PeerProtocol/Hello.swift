// Hello.swift - the first frame in each direction: identity and compatibility checks.
//
// Takes     a peer's bytes; what this node knows of itself.
// Gives     a Hello, or the reason for refusing the connection.
// Standard  Docs/Internals/Formats.md, "Hello".

package import Primitives
package import Replication

/// The handshake message with which a node identifies itself.
package struct Hello: Hashable, Sendable {
    /// Protocol versions that this program speaks.
    package static let spoken: ClosedRange<UInt16> = 1...1
    /// This program's feature level: which kinds of log entries it can read. A test checks that it
    /// matches MailQueue's `FeatureLevel`.
    package static let featureLevel: UInt32 = 8
    /// The level of the previous release. Once a cluster raises its level further, it also refuses
    /// peers below the new level.
    package static let featureLevelLeast: UInt32 = 7
    /// "PHHL". The first four bytes identify the protocol.
    private static let magic: UInt32 = 0x4C48_4850
    /// Longest node name in bytes of UTF-8.
    package static let nodeNameBytesMax = 255
    /// Longest host of an address in bytes.
    package static let hostBytesMax = 255

    /// Shows that the sender is a member, to a receiver that has not yet learned its key.
    package struct Pass: Hashable, Sendable {
        fileprivate static let tag: UInt8 = 1
        fileprivate static let proofBytes = 32

        package let number: UInt64
        package let proof: [UInt8]

        package init(number: UInt64, proof: [UInt8]) {
            invariant(proof.count == Self.proofBytes, "a proof is an HMAC with SHA-256")
            (self.number, self.proof) = (number, proof)
        }
    }

    package var versions: ClosedRange<UInt16>
    package var cluster: ClusterID
    package var node: NodeName
    package var incarnation: Incarnation
    package var boot: BootNumber
    /// The last index of the log that is synced on the sender's disk.
    package var durableIndex: UInt64
    /// The term in the sender's synced hard state.
    package var durableTerm: UInt64
    package var featureLevel: UInt32
    /// The connection's purpose. The dialer chooses it and the acceptor echoes it.
    package var link: PeerLinkKind
    /// Random per process. Distinguishes a cloned disk from the original.
    package var process: UInt64
    /// Where the sender can be dialed; host "": nowhere.
    package var host: String
    package var port: UInt16
    /// Only in a cluster that records its members' keys.
    package var pass: Pass?

    package init(
        cluster: ClusterID, node: NodeName, incarnation: Incarnation, boot: BootNumber,
        durableIndex: UInt64, durableTerm: UInt64, versions: ClosedRange<UInt16> = Self.spoken,
        featureLevel: UInt32 = Self.featureLevel, link: PeerLinkKind = .control,
        process: UInt64 = 0, host: String = "", port: UInt16 = 0
    ) {
        self.versions = versions
        self.cluster = cluster
        self.node = node
        self.incarnation = incarnation
        self.boot = boot
        self.durableIndex = durableIndex
        self.durableTerm = durableTerm
        self.featureLevel = featureLevel
        self.link = link
        self.process = process
        self.host = host
        self.port = port
    }

    /// The payload of the frame.
    package func encode(into writer: inout ByteWriter) {
        writer.u32(Self.magic)
        writer.u16(self.versions.lowerBound)
        writer.u16(self.versions.upperBound)
        writer.u64(self.cluster.raw)
        writer.u64(self.incarnation.raw)
        writer.u64(self.boot)
        writer.u64(self.durableIndex)
        writer.u64(self.durableTerm)
        writer.u32(self.featureLevel)
        writer.string(self.node)
        writer.u8(self.link.rawValue)
        writer.u64(self.process)
        writer.u16(self.port)
        writer.string(self.host)
        guard let pass else { return }
        writer.u8(Pass.tag)
        writer.u64(pass.number)
        for byte in pass.proof { writer.u8(byte) }
    }

    /// Trailing bytes are ignored, so later versions can add fields.
    package init(from reader: inout ByteReader) throws(CodecError) {
        guard try reader.u32() == Self.magic else { throw .unknown("hello") }
        let lowest = try reader.u16()
        let highest = try reader.u16()
        guard lowest <= highest else { throw .outOfRange("versions") }
        self.versions = lowest...highest
        self.cluster = ClusterID(raw: try reader.u64())
        self.incarnation = Incarnation(raw: try reader.u64())
        self.boot = try reader.u64()
        self.durableIndex = try reader.u64()
        self.durableTerm = try reader.u64()
        self.featureLevel = try reader.u32()
        self.node = try reader.string(atMost: Self.nodeNameBytesMax)
        guard let link = PeerLinkKind(rawValue: try reader.u8()) else { throw .unknown("link") }
        self.link = link
        self.process = try reader.u64()
        self.port = try reader.u16()
        self.host = try reader.string(atMost: Self.hostBytesMax)
        guard !self.node.isEmpty, self.boot > 0, self.incarnation.raw != 0 else {
            throw .outOfRange("hello")
        }
        if reader.remaining > 8 + Pass.proofBytes, try reader.u8() == Pass.tag {
            self.pass = Pass(number: try reader.u64(), proof: try reader.raw(Pass.proofBytes))
        }
    }

    /// Why `peer` is refused; nil if it is accepted.
    ///
    /// - Parameter memory: the state that disks reported earlier.
    package func refusal(of peer: Hello, memory: PeerMemory) -> Refusal? {
        if !self.versions.overlaps(peer.versions) { return .version(peer.versions) }
        if peer.featureLevel < Self.featureLevelLeast { return .oldRelease }
        if self.cluster.raw != 0, peer.cluster.raw != 0, peer.cluster != self.cluster {
            return peer.cluster.replaces(self.cluster) ? .successor : .otherCluster(peer.cluster)
        }
        if peer.node == self.node { return .ourName }
        return memory.admits(peer.shown) ? nil : .rolledBack
    }

    /// The disk state that this Hello reports.
    package var shown: PeerMemory.Shown {
        PeerMemory.Shown(
            incarnation: self.incarnation, boot: self.boot, term: self.durableTerm,
            index: self.durableIndex, process: self.process)
    }

    /// Whether `later` shows that this Hello's process is dead, because the disk was restarted. The
    /// boot number also rises with each new session, so the process ids are compared too.
    package func isEarlierStart(than later: Hello) -> Bool {
        let isSameLife =
            self.process != 0 && self.process == later.process
            && self.incarnation == later.incarnation
        return self.boot < later.boot && !isSameLife
    }

    package enum Refusal: Hashable, Sendable {
        case version(ClosedRange<UInt16>)
        /// The peer's level, and the level that this cluster's log requires.
        case featureLevel(UInt32, least: UInt32)
        /// The peer's level shows a release before `Version.previous`.
        case oldRelease
        case otherCluster(ClusterID)
        /// The peer's cluster was recovered from ours, and replaces it.
        case successor
        case ourName
        case rolledBack

        /// The sentence that the peer and the operator read.
        package var sentence: String {
            switch self {
            case .version(let theirs):
                "we speak protocol versions \(Hello.spoken), you speak \(theirs)"
            case .featureLevel(let theirs, let least):
                "you read feature level \(theirs), the cluster writes \(least): start the release "
                    + "of the other nodes, on the same data directory"
            case .oldRelease:
                "a release before \(Version.previous) cannot work beside "
                    + "\(Version.text): upgrade all nodes to \(Version.previous) first"
            case .otherCluster(let id): "you belong to another cluster (\(Base32.text(id.raw)))"
            case .successor: "your cluster has replaced mine, so I stop"
            case .ourName: "you bear this node's own name"
            case .rolledBack: "this disk was rolled back or copied"
            }
        }
        /// For metrics.
        package var label: StaticString {
            switch self {
            case .version: "version"
            case .featureLevel, .oldRelease: "feature_level"
            case .otherCluster: "other_cluster"
            case .successor: "successor"
            case .ourName: "our_name"
            case .rolledBack: "rolled_back"
            }
        }
    }
}
