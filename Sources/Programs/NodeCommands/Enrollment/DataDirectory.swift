// DataDirectory.swift - what init, join and token do in the node's data directory.
//
// Never     deletes a file of the queue, or writes as root where the relay's user can put links.
// See       Docs/Internals/Formats.md for the names.

import CLI
import CommandIO
import Glibc
import OpenSSL
import Operations
import PeerProtocol
import Primitives
import Settings
import Storage

struct DataDirectory {
    let path: String
    /// Nil unless we are root.
    let owner: RelayUser?

    /// Makes the directory if it is missing.
    init(_ machine: Installation) throws(CommandFailure) {
        let path = machine.settings.node.data
        if !SetupFiles.exists(path) {
            let account = machine.isUsual ? RelayUser(machine.settings) : nil
            try SetupFiles.makeFolder(path, mode: 0o700)
            if let account, lchown(path, account.user, account.group) != 0 {
                throw SetupFiles.failure("hand over", path)
            }
        }
        guard access(path, W_OK | X_OK) == 0 else { throw SetupFiles.failure("write", path) }
        self.path = path
        self.owner = RelayUser(machine.settings)
    }

    /// For the node itself, which owns it.
    init(own path: String) { (self.path, self.owner) = (path, nil) }

    /// Whether a node has ever started here.
    var hasIdentity: Bool { SetupFiles.exists(self.path + "/identity") }

    func asOwner<Value>(
        _ body: () throws(CommandFailure) -> Value
    ) throws(CommandFailure) -> Value {
        guard let owner, owner.user != 0 else { return try body() }
        let group = getegid()
        defer { invariant(seteuid(0) == 0 && setegid(group) == 0, "root can become root again") }
        guard setegid(owner.group) == 0, seteuid(owner.user) == 0 else {
            throw SetupFiles.failure("act as the owner of", self.path)
        }
        return try body()
    }

    /// Runs `body` if the queue is empty. No node can start meanwhile.
    func whileEmpty<Value>(
        _ body: () throws(CommandFailure) -> Value
    ) throws(CommandFailure) -> Value {
        close(try self.lock())
        let count = self.hasIdentity ? try self.asOwner(self.countMail) : 0
        guard count == 0 else {
            throw CommandFailure(
                .tryAgain,
                "this node still has \(count) queued \(Human.plural(count, "message")), which "
                    + "would be left behind; let it run without new mail until posthouse queue "
                    + "list is empty, then repeat this command")
        }
        let lock = try self.lock()
        defer { close(lock) }
        return try body()
    }

    private func countMail() throws(CommandFailure) -> Int {
        var settings = Settings()
        settings.node.data = self.path
        do {
            do {
                return try OfflineNode(settings).messageCount
            } catch StorageError.otherNode(let found, _) {
                settings.node.name = found
                return try OfflineNode(settings).messageCount
            }
        } catch {
            throw CommandFailure(.inputOutput, (error as? StorageError)?.remedy ?? "\(error)")
        }
    }

    func lock() throws(CommandFailure) -> Int32 {
        try self.asOwner { () throws(CommandFailure) in
            let file = open(self.path + "/lock", O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
            guard file >= 0 else { throw SetupFiles.failure("lock", self.path) }
            if flock(file, LOCK_EX | LOCK_NB) == 0 { return file }
            close(file)
            throw CommandFailure(
                .tryAgain, "a node is running on \(self.path); stop it and repeat this command")
        }
    }

    func retireNode(_ terminal: Terminal) throws(CommandFailure) {
        let target = "\(self.path)/former.\(terminal.now())"
        guard try self.retireNode(into: target) else { return }
        terminal.tell("moved the former node's empty queue to \(target); you may delete it")
    }

    /// Moves the former node's files into a subfolder; the directory itself may be a mount point.
    /// Without its identity no node starts on a part of them, and a second call finishes the move.
    ///
    /// - Returns: false if there were none.
    @discardableResult
    func retireNode(into target: String) throws(CommandFailure) -> Bool {
        let mark = self.path + "/identity.former"
        let prefixes = [
            "founding", "queue.", "journal", "bodies", JoinProtocol.foundingPermit,
            CertificateFiles.renewedName,
        ]
        return try self.asOwner { () throws(CommandFailure) in
            if self.hasIdentity { try SetupFiles.move(self.path + "/identity", to: mark) }
            guard SetupFiles.exists(mark) else { return false }
            try SetupFiles.makeFolder(target, mode: 0o700)
            for name in try SetupFiles.list(self.path)
            where ["settings", "inputs"].contains(name)
                || prefixes.contains(where: { name.hasPrefix($0) })
            {
                try SetupFiles.move("\(self.path)/\(name)", to: "\(target)/\(name)")
            }
            try SetupFiles.move(mark, to: target + "/identity")
            return true
        }
    }
}
