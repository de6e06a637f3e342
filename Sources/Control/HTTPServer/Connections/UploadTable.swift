// UploadTable.swift - divides a node's memory among the HTTP request bodies that it holds.
//
// SMTP streams a message to the disk, but an HTTP request is decoded in memory, and each step of
// the decoding makes a copy. Four JSON requests of 24 MiB would take a node far beyond a limit of
// 128 MiB. So a body counts once while it arrives, and with all its copies when it is complete. It
// may grow only while those copies would still fit. In the example, three requests are refused one
// after the other, and each refusal makes room for the rest, so the fourth request succeeds.
//
// Takes     the pieces of each body, the process's measured memory, and the time.
// Gives     a refusal, or the connections to close so that a body gets room.
// Rule      a slow upload keeps its memory until another upload needs that memory.
// Rule      an account's uploads get a `FairShare` of the memory.
// See       UploadMemory; Docs/Reference/Capacity.md#memory; UploadTableTests.

import Primitives

enum UploadLimit {
    /// All bodies together may have this size, unless two messages of the largest size need more.
    static let bytes = 256 << 20
    /// A body up to this size is always taken: an operator's command, or a short message.
    static let smallBodyBytes = 64 << 10
    /// Uploads get this much memory however full the node is, so that settings can be applied.
    static let roomBytesMin = 16 << 20
    /// A body that does not fit beside this much other memory will never fit.
    static let idleBytes = 24 << 20
    /// An upload is slow once it has fallen `lag` behind this speed.
    static let bytesPerSecond = 64 << 10
    static let lag = Duration.seconds(10)
}

struct UploadTable<ID: Hashable> {
    enum Action: Equatable {
        /// The uploads of these connections will be refused from now on.
        case proceed(closing: [ID])
        case refuse
    }

    /// More bytes of one body.
    struct Piece {
        var bytes: Int
        /// How often the body is in memory at the worst moment of its decoding.
        var copies = 1
        /// The body is complete, and its decoding begins.
        var isLast = false
        var account: String?
        var platform: String?
    }

    private enum Stage {
        case arriving
        case complete
        /// The upload is refused or evicted, and its request is about to free the memory.
        case leaving
    }

    private struct Upload {
        var stage = Stage.arriving
        var bytes = 0
        /// The memory for the further copies of a complete body.
        var reservedBytes = 0
        var slowAt: Instant
        let account: String?
        let platform: String?
        /// Greater for the upload that began later.
        let turn: UInt64
    }

    private var bodyBytesMax = UploadLimit.bytes
    /// The process must stay below this.
    private var memoryBytes = Int.max / 2
    /// What the process needs for everything but uploads.
    private var otherBytes = 0
    /// An upload may outlive its connection, because the request holds the memory.
    private var uploads: [ID: Upload] = [:]
    private(set) var bodies = AccountTally()
    private var reservedBytes = 0
    private var leavingBytes = 0
    private var turn: UInt64 = 0

    /// - Parameter memoryBytes: the node's limit. An eighth of it is left for the kernel's buffers,
    ///   and for what else grows during an upload.
    mutating func allow(bodyBytes: Int, memoryBytes: Int) {
        self.bodyBytesMax = bodyBytes
        self.memoryBytes = memoryBytes - memoryBytes / 8
    }

    /// The size of the largest body that an idle node can decode.
    func largestBody(copies: Int) -> Int {
        let room = max(UploadLimit.roomBytesMin, self.memoryBytes - UploadLimit.idleBytes)
        return min(room / copies, self.bodyBytesMax)
    }

    /// Takes a new measurement of the whole process.
    mutating func note(residentBytes: Int) {
        let uncertain = self.reservedBytes + self.leavingBytes
        let other = max(0, residentBytes - self.bodies.total - uncertain)
        // The uncertain bytes may not be in memory now, and then `other` is too low.
        let isExact = uncertain <= self.memoryBytes / 64
        self.otherBytes = isExact ? other : max(other, self.otherBytes)
    }

    /// Slow uploads make room for the piece if that is necessary.
    mutating func add(_ piece: Piece, on id: ID, now: Instant) -> Action {
        let latest = now + UploadLimit.lag
        self.turn += 1
        var upload =
            self.uploads[id]
            ?? Upload(
                slowAt: latest, account: piece.account, platform: piece.platform, turn: self.turn)
        guard upload.stage != .leaving else { return .refuse }
        let closing = self.makeRoom(for: piece, of: upload, on: id, now: now)
        guard let closing else {
            if upload.stage == .arriving { self.dismiss(id) }
            return .refuse
        }
        upload.bytes += piece.bytes
        self.bodies.add(piece.bytes, to: upload.account, of: upload.platform)
        let earned = Duration.seconds(piece.bytes) / UploadLimit.bytesPerSecond
        upload.slowAt = min(latest, upload.slowAt + earned)
        if piece.isLast {
            let reserved = upload.bytes * (piece.copies - 1)
            self.reservedBytes += reserved - upload.reservedBytes
            upload.reservedBytes = reserved
            upload.stage = .complete
        }
        self.uploads[id] = upload
        return .proceed(closing: closing)
    }

    /// The handler has freed the piece that it added last.
    mutating func release(_ bytes: Int, copies: Int, on id: ID) {
        guard var upload = self.uploads[id], upload.stage == .complete else { return }
        upload.bytes -= bytes
        upload.reservedBytes -= bytes * (copies - 1)
        self.reservedBytes -= bytes * (copies - 1)
        self.bodies.add(-bytes, to: upload.account, of: upload.platform)
        self.uploads[id] = upload
    }

    /// The handler has ended, and no longer holds its body.
    mutating func end(_ id: ID) {
        guard let upload = self.uploads.removeValue(forKey: id) else { return }
        self.reservedBytes -= upload.reservedBytes
        if upload.stage == .leaving {
            self.leavingBytes -= upload.bytes
        } else {
            self.bodies.add(-upload.bytes, to: upload.account, of: upload.platform)
        }
    }

    /// - Returns: the uploads that were evicted, or nil if the piece does not fit.
    private mutating func makeRoom(
        for piece: Piece, of upload: Upload, on id: ID, now: Instant
    ) -> [ID]? {
        let size = upload.bytes + piece.bytes
        guard size > UploadLimit.smallBodyBytes else { return [] }
        let wanted = self.bodies.total + piece.bytes
        let copies = self.reservedBytes - upload.reservedBytes + size * (piece.copies - 1)
        let room = max(UploadLimit.roomBytesMin, self.memoryBytes - self.otherBytes)
        var missing = max(piece.bytes > 0 ? wanted - self.bodyBytesMax : 0, wanted + copies - room)
        // An owner's only upload may have any size.
        let own = self.bodies.holding(of: upload.account, of: upload.platform)
        if upload.account != nil, own.party > upload.bytes, piece.bytes > 0 {
            let free = min(self.bodyBytesMax, room - copies) - self.bodies.total
            let capacity = min(self.bodyBytesMax, room)
            let share = FairShare(capacity: capacity, used: capacity - free)
            if !share.admits(piece.bytes, to: own) {
                missing = max(missing, piece.bytes)
            }
        }
        guard missing > 0 else { return [] }
        let slow = self.slowUploads(holding: missing, except: id, now: now)
        for other in slow ?? [] { self.dismiss(other) }
        return slow
    }

    /// The upload's memory is given to the others at once. Otherwise, uploads that reach the limit
    /// together would all be refused.
    private mutating func dismiss(_ id: ID) {
        guard let upload = self.uploads[id] else { return }
        self.bodies.add(-upload.bytes, to: upload.account, of: upload.platform)
        self.leavingBytes += upload.bytes
        self.uploads[id]?.stage = .leaving
    }

    /// The fewest slow uploads that hold this many bytes; nil if all of them hold less.
    private func slowUploads(holding bytes: Int, except own: ID, now: Instant) -> [ID]? {
        let slow = self.uploads.filter { id, upload in
            id != own && upload.stage == .arriving && upload.slowAt < now
        }
        let largestFirst = slow.sorted {
            ($1.value.bytes, $0.value.turn) < ($0.value.bytes, $1.value.turn)
        }
        var chosen: [ID] = []
        var missing = bytes
        for (id, upload) in largestFirst where missing > 0 {
            chosen.append(id)
            missing -= upload.bytes
        }
        return missing > 0 ? nil : chosen
    }
}
