// DiskRoom.swift - keeps the disks' last space from being used up before any owner is charged.
//
// A message is charged to its owner when it is complete, and on the node that accepts it. But a
// large body takes disk space while it arrives, and its copies take space on other nodes. For
// example, 20 uploads of 10 MB would fill a disk with 150 MB of room before the first one ends.
// So the uploads in progress count as one party, whose largest members are cut off first. And a
// node counts the room of the peers that it needs for the copies, like its own room.
//
// See       FairShare (the rule), NodeOwners; Docs/Internals/Storage.md#owners; DiskRoomTests.

import Primitives
import Synchronization

struct DiskRoom: Equatable {
    /// Nodes tell each other both amounts, as figures of their vitals.
    static let bytesFigure = "disk_room_bytes"
    static let reserveFigure = "disk_reserve_bytes"
    /// With this capacity, `FairShare` uses the whole of a disk's reserve.
    private static let reservesInCapacity = 12

    /// The free space above the low-water mark.
    var bytes: Int
    /// Owners are limited while `bytes` is less than this amount.
    var reserveBytes: Int

    var isShort: Bool { self.bytes < self.reserveBytes }

    /// The peer whose disk ends the cluster's ability to store `copies` copies. The result is nil
    /// if no peer is needed, or if too few peers are known.
    static func limiting(among peers: [(node: NodeName, room: Self)], copies: Int)
        -> (node: NodeName, room: Self)?
    {
        guard copies > 1, peers.count >= copies - 1 else { return nil }
        return peers.sorted { ($1.room.bytes, $0.node) < ($0.room.bytes, $1.node) }[copies - 2]
    }

    /// Whether an upload may grow. `uploads` has the bytes of all uploads, and of this upload.
    func admits(_ amount: Int, to uploads: FairShare.Holding) -> Bool {
        guard self.reserveBytes > 0 else { return true }
        // The journal grows by whole segments, and a segment can take a quarter of the reserve.
        guard self.bytes > self.reserveBytes / 4 else { return false }
        let capacity = Self.reservesInCapacity * self.reserveBytes
        let share = FairShare(
            capacity: capacity, used: capacity - self.bytes, reserveMax: self.reserveBytes)
        return share.admits(amount, to: uploads)
    }
}

extension VitalsExchange {
    /// A disk counts as very large until its node has told its size.
    func disk(of name: NodeName) -> DiskRoom {
        let most: UInt64 = 1 << 50
        let bytes = self.figure(DiskRoom.bytesFigure, of: name) ?? most
        let reserve = self.figure(DiskRoom.reserveFigure, of: name) ?? 0
        return DiskRoom(bytes: Int(min(bytes, most)), reserveBytes: Int(min(reserve, most)))
    }
}

/// The large bodies that clients are sending now. Any thread may use it.
final class UploadsOnDisk: Sendable {
    let bytes = Atomic<Int>(0)
    /// `NodeOwners` renews the other members once a second.
    let reserveBytes = Atomic<Int>(0)
    let peerRoomBytes = Atomic<Int>(1 << 50)

    func admit(_ amount: Int, toUploadOf held: Int, ownRoomBytes: Int) -> Bool {
        let room = DiskRoom(
            bytes: min(ownRoomBytes, self.peerRoomBytes.load(ordering: .relaxed)),
            reserveBytes: self.reserveBytes.load(ordering: .relaxed))
        let all = self.bytes.load(ordering: .relaxed)
        return room.admits(amount, to: FairShare.Holding(party: all, member: held))
    }
}
