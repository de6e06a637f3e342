// DiskReserve.swift - the file whose space lets a node go on when its disk is full.
//
// A node must write in order to free space: it records deliveries, saves a checkpoint, and copies
// live bodies out of old files. The file `reserve` sets disk space aside for those writes.
//
// When a write finds the disk full, the reserve shrinks by 256 KiB. Each further step doubles the
// released amount, until the write succeeds. Afterwards the reserve takes back what is free.
// Otherwise the program that filled the disk would gain a part of the reserve at each checkpoint
// and each start. That program still gets whatever it writes during a loan.
//
// For example, a log file has filled the volume, and a checkpoint needs 900 KiB. The reserve
// releases 256, 256 and 512 KiB, and grows again when the checkpoint has ended.
//
// See       SegmentPool (chooses its size); Docs/Internals/Storage.md#disk-space.

import Glibc
import Primitives

final class DiskReserve: Sendable {
    /// Work that needs the released space for more than an instant.
    enum Borrower { case checkpoint, compaction }

    private struct State {
        var bytes = 0
        var goalBytes = 0
        /// The bytes that were released since space was last taken back.
        var releasedBytes = 0
        var borrowers: Set<Borrower> = []
        /// A thread is changing the file.
        var isBusy = false
    }

    private static let stepBytesLeast = 256 << 10

    private let directory: String
    private let files: any FileSystem
    private let monitor = Monitor(State())

    init(directory: String, files: any FileSystem) {
        self.directory = directory
        self.files = files
    }

    var bytes: Int { self.monitor.withLock { $0.bytes } }
    /// The size of the reserve while nothing is released.
    var goalBytes: Int { self.monitor.withLock { $0.goalBytes } }
    var isInUse: Bool { self.monitor.withLock { $0.bytes < $0.goalBytes } }
    /// While this is true, free space belongs to the checkpoint, and spare segments must not use
    /// it.
    var isLentToCheckpoint: Bool { self.monitor.withLock { $0.borrowers.contains(.checkpoint) } }

    /// Opens the reserve at startup, and extends the existing file as far as the disk allows.
    func open(atLeast bytes: Int) throws(FileFault) {
        try self.change { state throws(FileFault) in
            state.bytes = try self.withFile { file throws(FileFault) in try self.files.size(file) }
            state.goalBytes = max(state.goalBytes, state.bytes, bytes)
        }
        try self.takeBack()
    }

    /// Returns false, and changes nothing, if there is no space or a borrower needs it.
    func resize(to bytes: Int) throws(FileFault) -> Bool {
        try self.change { state throws(FileFault) in
            guard state.borrowers.isEmpty, try self.set(&state, to: bytes) else { return false }
            state.goalBytes = bytes
            return true
        }
    }

    /// Returns false if nothing is left. In any case, a borrower must call `takeBack` at its end.
    func release(to borrower: Borrower? = nil) throws(FileFault) -> Bool {
        try self.change { state throws(FileFault) in
            let step = min(state.bytes, max(Self.stepBytesLeast, state.releasedBytes))
            let left = state.bytes - step
            if let borrower { state.borrowers.insert(borrower) }
            state.releasedBytes += step
            return try self.set(&state, to: left) && step > 0
        }
    }

    /// Grows towards its goal as far as the disk allows, unless another borrower is at work.
    func takeBack(from borrower: Borrower? = nil) throws(FileFault) {
        try self.change { state throws(FileFault) in
            if let borrower { state.borrowers.remove(borrower) }
            guard state.borrowers.isEmpty else { return }
            state.releasedBytes = 0
            guard state.bytes < state.goalBytes else { return }
            let free = try self.files.space(self.directory).free
            // A file system may need some of the free blocks for itself.
            for more in [free, free / 16 * 15] {
                let bytes = min(state.goalBytes, state.bytes + more)
                if try self.set(&state, to: bytes) { return }
            }
        }
    }

    /// Runs `body` on one thread at a time. The lock is free meanwhile, so readers never wait for
    /// the disk.
    private func change<Value>(
        _ body: (inout State) throws(FileFault) -> Value
    ) throws(FileFault) -> Value {
        let found = self.monitor.wait { state -> State? in
            guard !state.isBusy else { return nil }
            defer { state.isBusy = true }
            return state
        }
        guard var state = found else { unreachable("the wait has no time limit") }
        defer {
            self.monitor.withLock { $0 = state }
            self.monitor.signal()
        }
        return try body(&state)
    }

    private func set(_ state: inout State, to bytes: Int) throws(FileFault) -> Bool {
        let size = state.bytes
        guard bytes != size else { return true }
        var isSet = false
        do throws(FileFault) {
            isSet = try self.withFile { file throws(FileFault) -> Bool in
                if bytes > size { return try self.files.extend(file, from: size, to: bytes) }
                try self.files.truncate(file, bytes: bytes)
                return true
            }
        } catch {
            // A copy-on-write file system needs space even to shorten a file.
            guard error.isFull else { throw error }
        }
        if isSet { state.bytes = bytes }
        return isSet
    }

    private func withFile<Value>(
        _ body: (Int32) throws(FileFault) -> Value
    ) throws(FileFault) -> Value {
        let file = try self.files.open(self.directory + "/reserve", .createIfMissing)
        defer { self.files.close(file) }
        return try body(file)
    }
}

extension Storage {
    /// Returns false if the file system has given the reserve no blocks, as ZFS never does.
    package static func holdsReserve(in directory: String) -> Bool {
        var facts = stat()
        return stat(directory + "/reserve", &facts) != 0
            || facts.st_blocks * 512 >= facts.st_size / 2
    }
}

extension FileSystem {
    /// Returns false, and leaves the file at its `size`, if the disk is full.
    func extend(_ file: Int32, from size: Int, to bytes: Int) throws(FileFault) -> Bool {
        do {
            try self.allocate(file, bytes: bytes)
            return true
        } catch {
            guard error.isFull else { throw error }
            try self.truncate(file, bytes: size)
            return false
        }
    }
}
