// Fence.swift - the mark of a data directory whose cluster was replaced by `cluster recover`.
//
// Why       without it, restarted old nodes could deliver mail before they meet a new node.

extension Storage {
    private static let fenceName = "fenced"

    /// A node must not start on a fenced directory. Offline commands may read it.
    package static func checkFence(_ directory: String, _ files: any FileSystem)
        throws(StorageError)
    {
        let path = directory + "/" + Self.fenceName
        if files.exists(path) { throw .fenced(file: path) }
    }

    /// Writes the mark, then reports the fault `.fenced`.
    package func fence() {
        let (directory, files) = (self.core.pool.directory, self.core.pool.files)
        self.core.errand {
            files.close(try files.open(directory + "/" + Self.fenceName, .createIfMissing))
            try files.syncDirectory(directory)
            try Self.checkFence(directory, files)
        }
    }
}
