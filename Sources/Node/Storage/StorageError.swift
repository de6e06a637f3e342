// StorageError.swift - what can be wrong with the disk, and what to do about it.

import Glibc
package import Primitives

/// A disk or data error. All cases except `.full`, `.busy` and `.closed` are fatal: the process
/// acknowledges nothing more and exits with code 70.
package enum StorageError: Error, Equatable, Sendable {
    /// Another process has the data directory.
    case locked(directory: String)
    /// The directory belongs to another node.
    case otherNode(found: NodeName, expected: NodeName)
    /// The directory's cluster was replaced. The process exits with code 78.
    case fenced(file: String)
    /// Written by a version that this one does not know.
    case unknownFormat(file: String)
    /// The identity file is damaged, or missing next to data.
    case identityDamaged(file: String)
    /// The bootstrap record is damaged, of another cluster than the rest of the directory, or
    /// missing next to a log.
    case bootstrapDamaged(file: String)
    /// Log entries or hard state that were acknowledged are damaged.
    case quarantined(file: String, offset: Int, what: StaticLabel)
    /// The journal ends before a batch that was synced.
    case journalShort(folder: String)
    /// The checkpoint cannot be read or is not the one that was written.
    case checkpointDamaged(reason: String)
    /// The disk is full, and the required space was not preallocated.
    case full(path: String)
    /// Another program holds a lock on the checkpoint. The next checkpoint includes the changes.
    case busy(path: String)
    /// The storage is closed, or has already reported a fault.
    case closed
    /// A system call failed with `errno`.
    case io(operation: StaticLabel, path: String, errno: Int32)

    var isFull: Bool { if case .full = self { true } else { false } }

    var mayPass: Bool { if case .busy = self { true } else { self.isFull } }

    /// For metrics: constant.
    package var label: StaticString {
        switch self {
        case .locked: "storage_locked"
        case .otherNode: "storage_other_node"
        case .fenced: "storage_fenced"
        case .unknownFormat: "storage_unknown_format"
        case .identityDamaged: "storage_identity_damaged"
        case .bootstrapDamaged: "storage_founding_damaged"
        case .quarantined: "storage_quarantined"
        case .journalShort: "storage_journal_short"
        case .checkpointDamaged: "storage_checkpoint_damaged"
        case .full: "storage_full"
        case .busy: "storage_busy"
        case .closed: "storage_closed"
        case .io: "storage_io"
        }
    }

    /// What to do with a data directory on which no node can start.
    package static let damageRemedy =
        "Check the disk. Save what is sound: posthouse backup save --offline FILE. Move the data"
        + " directory away (keep it). If the other nodes of a cluster are working, start this node"
        + " empty: it gets their data. Otherwise run posthouse backup restore FILE --seal-key"
        + " OLD_DIRECTORY/seal.key (without that option if there is no such file)."

    /// For the operator: what happened and what to do.
    package var remedy: String {
        switch self {
        case .locked(let directory):
            "Another process uses \(directory). Stop it first; two nodes never share a directory."
        case .otherNode(let found, let expected):
            "The data directory belongs to node \"\(found)\", not to \"\(expected)\". Set node.data"
                + " to this node's own directory, or node.name back to \"\(found)\". If that node"
                + " is not needed, as after a new installation of the package, move its directory"
                + " aside."
        case .fenced(let file):
            "This node's cluster was replaced by posthouse cluster recover on another node. This"
                + " disk may hold mail that the new cluster lacks: save it with posthouse backup"
                + " save --offline FILE. Then move the data directory away and start empty. If the"
                + " recovery was a mistake, stop the new cluster and delete \(file)."
        case .unknownFormat(let file):
            "\(file) was written by another version of Posthouse. Start that version."
        case .identityDamaged(let file):
            "\(file) is damaged or missing while there is data next to it. \(Self.damageRemedy)"
        case .bootstrapDamaged(let file):
            "\(file), which says what cluster this node belongs to, is damaged or missing. "
                + Self.damageRemedy
        case .quarantined(let file, let offset, let what):
            "\(file) is damaged at byte \(offset): \(what.text) that had been acknowledged. "
                + Self.damageRemedy
        case .journalShort(let folder):
            "\(folder) is damaged: its end is missing, with data that had been acknowledged. If"
                + " this is a copy, copy the stopped node's directory again. \(Self.damageRemedy)"
        case .checkpointDamaged(let reason):
            "The checkpoint of the queue is damaged (\(reason)). \(Self.damageRemedy)"
        case .full(let path):
            "The disk of \(path) is full, and no reserved space is left. Free space, then start"
                + " again."
        case .busy(let path):
            "Another program has locked \(path), which is not damaged. End that program."
        case .closed:
            "The storage is closed; what went before says why."
        case .io(_, let path, EACCES):
            "\(path) \(Self.ownership(of: path)). Nothing is damaged. Let the node's user own and"
                + " write all of the data directory (chown -R, chmod -R u+rw), then start again."
        case .io(let operation, let path, let errno):
            "\(operation.text) of \(path) failed: \(errorText(errno)). Nothing was acknowledged"
                + " after that. Check the disk and the system's log, then start again."
        }
    }

    private static func ownership(of path: String) -> String {
        func name(_ user: uid_t) -> String {
            getpwuid(user).map { String(cString: $0.pointee.pw_name) } ?? "uid \(user)"
        }
        var facts = stat()
        guard stat(path, &facts) == 0, facts.st_uid != geteuid() else {
            return "cannot be opened by \(name(geteuid()))"
        }
        return "belongs to \(name(facts.st_uid)), but the node runs as \(name(geteuid()))"
    }
}
