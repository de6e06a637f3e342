// JoinTokenFolder.swift - passes join tokens to a node that is not running, as empty files.
//
// Why       `token create` works before the node starts. The node moves each token into the
//           cluster's table, and only a token in that table can be spent.
// Threads   blocks, so it never runs on an event loop.

package import Primitives
package import QueueModel
package import Storage

package struct JoinTokenFolder: Sendable {
    package let path: String
    private let data: String
    private let files = DiskFiles()

    package init(data: String) { (self.path, self.data) = (data + "/tokens", data) }

    func records() throws(FileFault) -> [JoinTokenRecord] {
        guard self.files.exists(self.path) else { return [] }
        return try self.files.list(self.path).compactMap { JoinTokenRecord(fileName: $0) }
    }

    /// Also removes those that have expired long ago.
    package func add(_ record: JoinTokenRecord, now: WallTime) throws(FileFault) {
        try self.files.makeDirectory(self.path)
        try self.files.syncDirectory(self.data)
        try self.remove(self.records().filter { $0.expires + JoinTokenRecord.retention < now })
        try self.files.replace(self.path, record.fileName, with: [])
    }

    func remove(_ records: [JoinTokenRecord]) throws(FileFault) {
        guard !records.isEmpty else { return }
        for record in records { try self.files.remove("\(self.path)/\(record.fileName)") }
        try self.files.syncDirectory(self.path)
    }
}
