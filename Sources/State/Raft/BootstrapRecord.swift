// BootstrapRecord.swift - a cluster's id and initial voters.
//
// Gives     the initial configuration, the same on every member. No log entry contains it.
// Durable   each initial voter syncs the record before it answers or votes (Storage keeps it).
//           Later members store it too, so they cannot join another cluster.
// Limits    `membersMax` members, `nameBytesMax` bytes a name.
// Standard  the voter's id is that of its disk, as in KRaft's (id, directoryId): a wiped disk is
//           another voter.

package import Primitives

/// One bootstrap of a cluster. Two with the same cluster id are the same.
package struct BootstrapRecord: Hashable, Sendable {
    package struct Member: Hashable, Sendable {
        package var name: NodeName
        package var incarnation: Incarnation
        package init(name: NodeName, incarnation: Incarnation) {
            self.name = name
            self.incarnation = incarnation
        }
    }

    /// The same limit as for `cluster.seeds`.
    package static let membersMax = 64
    /// Maximum length of a name in UTF-8 bytes.
    package static let nameBytesMax = 255

    /// Not 0.
    package var cluster: ClusterID
    /// In seed order. Names and incarnations are unique and not empty.
    package var members: [Member]

    package init(cluster: ClusterID, members: [Member]) {
        self.cluster = cluster
        self.members = members
    }

    package func names(_ member: Member) -> Bool { self.members.contains(member) }

    package func incarnation(of name: NodeName) -> Incarnation? {
        self.members.first { $0.name == name }?.incarnation
    }

    /// The configuration before the first log entry.
    package var configuration: Configuration {
        Configuration(voters: self.members.map(\.incarnation).sorted())
    }

    /// u64 cluster · varint count · for each member u64 incarnation, string name.
    package func encode(into writer: inout ByteWriter) {
        writer.u64(self.cluster.raw)
        writer.varint(self.members.count)
        for member in self.members {
            writer.u64(member.incarnation.raw)
            writer.string(member.name)
        }
    }

    package init(from reader: inout ByteReader) throws(CodecError) {
        self.cluster = ClusterID(raw: try reader.u64())
        self.members = []
        for _ in 0..<(try reader.count(atMost: Self.membersMax)) {
            let incarnation = Incarnation(raw: try reader.u64())
            let name = try reader.string(atMost: Self.nameBytesMax)
            self.members.append(Member(name: name, incarnation: incarnation))
        }
        guard self.isSound else { throw .outOfRange("founding record") }
    }

    package var isSound: Bool {
        guard self.cluster.raw != 0, !self.members.isEmpty else { return false }
        guard self.members.count <= Self.membersMax else { return false }
        for (i, member) in self.members.enumerated() {
            let bytes = member.name.utf8.count
            guard bytes > 0, bytes <= Self.nameBytesMax, member.incarnation != .none else {
                return false
            }
            for other in self.members[..<i]
            where other.name == member.name || other.incarnation == member.incarnation {
                return false
            }
        }
        return true
    }
}
