// ReadOnlyFiles.swift - a view of a file system for reading a directory that may be damaged.
//
// Gives     zeros for a block that the disk cannot read, and no names for a missing folder.
// Never     changes a file: such calls succeed and do nothing.

import Glibc

struct ReadOnlyFiles: FileSystem {
    private static let blockBytes = 4096

    let disk: any FileSystem  // `any`: tests inject faults

    func open(_ path: String, _ mode: OpenMode) throws(FileFault) -> Int32 {
        try self.disk.open(path, .read)
    }

    func read(
        _ file: Int32, into bytes: UnsafeMutableRawBufferPointer, at offset: Int
    ) throws(FileFault) -> Int {
        if let count = try self.attempt(file, bytes, offset) { return count }
        let count = max(0, min(bytes.count, try self.size(file) - offset))
        for start in stride(from: 0, to: count, by: Self.blockBytes) {
            let block = UnsafeMutableRawBufferPointer(
                rebasing: bytes[start..<min(count, start + Self.blockBytes)])
            if try self.attempt(file, block, offset + start) == nil {
                block.initializeMemory(as: UInt8.self, repeating: 0)
            }
        }
        return count
    }

    /// Nil if the disk cannot read these bytes.
    private func attempt(
        _ file: Int32, _ bytes: UnsafeMutableRawBufferPointer, _ offset: Int
    ) throws(FileFault) -> Int? {
        do {
            return try self.disk.read(file, into: bytes, at: offset)
        } catch {
            guard error.errno == EIO else { throw error }
            return nil
        }
    }

    func list(_ directory: String) throws(FileFault) -> [String] {
        self.exists(directory) ? try self.disk.list(directory) : []
    }

    func close(_ file: Int32) { self.disk.close(file) }
    func size(_ file: Int32) throws(FileFault) -> Int { try self.disk.size(file) }
    func exists(_ path: String) -> Bool { self.disk.exists(path) }
    func lock(_ file: Int32) throws(FileFault) -> Bool { try self.disk.lock(file) }
    func space(_ path: String) throws(FileFault) -> (free: Int, total: Int) {
        try self.disk.space(path)
    }

    func write(_ file: Int32, _ pieces: UnsafeMutableBufferPointer<iovec>, at offset: Int) -> Int {
        pieces.reduce(0) { $0 + $1.iov_len }
    }
    func sync(_ file: Int32) {}
    func allocate(_ file: Int32, bytes: Int) {}
    func truncate(_ file: Int32, bytes: Int) {}
    func rename(_ from: String, to: String) {}
    func link(_ from: String, to: String) -> Bool { false }
    func remove(_ path: String) {}
    func makeDirectory(_ path: String) {}
    func syncDirectory(_ path: String) {}
}
