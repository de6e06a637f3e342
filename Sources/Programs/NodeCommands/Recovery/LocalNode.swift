// LocalNode.swift - this machine's stopped node, for commands that open its data directory.

import CLI
import CommandIO
import Glibc
import NIOPosix
import Networking
import Operations
import PeerProtocol
import Primitives
import Settings
import SettingsFiles
import Storage

struct LocalNode {
    let settings: Settings
    /// `posthouse join` set this node up, so new members come by tokens.
    private let hasJoined: Bool

    init(config: String, _ terminal: Terminal) throws(CommandFailure) {
        self.settings = try NodeSettings.loadForRecovery(config, terminal)
        let dropIn = try SetupFiles.read(Installation(config, terminal).dropIn)
        self.hasJoined = dropIn?.hasPrefix(NodeFiles.joinMark) == true
    }

    /// Opens the directory as the relay's user, so that root leaves no files of its own there.
    ///
    /// - Parameter needsLog: refuse a directory that was never part of a cluster.
    func open(needsLog: Bool, _ body: (OfflineNode) throws -> Void) throws {
        let data = self.settings.node.data
        let owner = RelayUser(self.settings)
        if access(data, F_OK) != 0, errno == ENOENT {
            if needsLog { throw self.empty }
            guard mkdir(data, 0o700) == 0, owner.map({ chown(data, $0.user, $0.group) }) != -1
            else { throw CommandFailure.system("cannot make \(data)") }
        }
        guard access(data, W_OK) == 0 else {
            throw CommandFailure.system("run this as root or as the owner of \(data)")
        }
        // Each opening takes a journal segment, which must not come out of the node's reserve.
        try self.requireSpace(8 * UInt64(StorageOptions.segmentBytesLeast))
        try self.asOwner {
            let node: OfflineNode
            do {
                node = try OfflineNode(self.settings)
            } catch let error as CodecError {
                throw CommandFailure(.inputOutput, OfflineNode.remedy(for: error))
            }
            if needsLog, !node.hasLog { throw self.empty }
            try body(node)
        }
    }

    /// Reads the directory, which may be damaged, full or read-only.
    func salvage(_ body: (Salvage) throws -> Void) throws -> Salvage {
        let data = self.settings.node.data
        guard access(data, R_OK | X_OK) == 0 else {
            if errno == ENOENT { throw self.empty }
            throw CommandFailure.system("run this as root or as the owner of \(data)")
        }
        guard !Replacement(directory: data).isUnfinished else {
            throw CommandFailure(
                .tryAgain, "a recovery of \(data) was interrupted; start the node to finish it")
        }
        return try self.asOwner {
            let salvage = try Salvage(self.settings)
            guard salvage.hasLog else { throw self.empty }
            try body(salvage)
            return salvage
        }
    }

    private var empty: CommandFailure {
        CommandFailure(
            .noSuchThing,
            "\(self.settings.node.data) holds no queue; run this on a node whose disk survived, "
                + "or use posthouse backup restore")
    }

    private func asOwner<Value>(_ work: () throws -> Value) throws -> Value {
        // One file stays open for each segment; if the limit stays low, the error says so.
        _ = FileQuota.raise()
        guard let owner = RelayUser(self.settings), owner.user != 0 else { return try work() }
        guard let value = try owner.acting(work) else {
            throw CommandFailure(
                .notPermitted, "run this as the owner of \(self.settings.node.data)")
        }
        return value
    }

    func requireSpace(_ bytes: UInt64, or alternative: String = "") throws {
        let data = self.settings.node.data
        let free = UInt64(try DiskFiles().space(data).free)
        guard free >= bytes else {
            throw CommandFailure(
                .inputOutput,
                "\(data) has \(Human.bytes(free)) free and needs \(Human.bytes(bytes)); free some "
                    + "space\(alternative)")
        }
    }

    /// Empty nodes ask only the seeds. If this node were none, they would found a second cluster.
    func requireSeed() throws(CommandFailure) {
        let name = self.settings.node.name
        guard let seeds = self.settings.cluster?.seeds, self.settings.isClustered,
            !seeds.contains(where: { $0.name == name })
        else { return }
        // A seed made by `posthouse init` founds no second cluster.
        if self.hasJoined, seeds.count == 1 { return }
        if self.settings.cluster?.joinsBySecret == true { return }
        throw CommandFailure(
            .configuration,
            "other nodes would not find \(name); first put it into cluster.seeds, in place of a "
                + "lost node, in the settings of all nodes")
    }

    /// Tells the state of each other node.
    ///
    /// - Returns: those that run and belong to a cluster.
    func runningPeers(
        of node: OfflineNode, isForced: Bool, _ tell: (String) -> Void
    ) throws -> [Hello] {
        var running: [Hello] = []
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        for (name, answer) in try PeerSurvey.run(self.settings, members: node.members, on: loop) {
            let name = Human.safe(name)
            switch answer {
            case .unreachable(let why): tell("\(name) is unreachable: \(Human.safe(why))")
            case .running(let hello) where hello.cluster.raw == 0:
                tell("\(name) runs with an empty disk")
            case .running(let hello):
                tell("\(name) runs, with its log at index \(hello.durableIndex)")
                running.append(hello)
            case .unclear(let why):
                let sentence = "\(name) may be running (\(Human.safe(why)))"
                guard isForced else {
                    throw CommandFailure(
                        .tryAgain, "\(sentence); make sure that it is off, then add --force")
                }
                tell(sentence)
            }
        }
        return running
    }
}

/// A command that works with backups or data directories.
protocol RecoveryCommand: CLICommand {
    func attempt(_ terminal: Terminal) throws
}

extension RecoveryCommand {
    func perform(_ terminal: Terminal) throws(CommandFailure) {
        do {
            try self.attempt(terminal)
        } catch let failure as CommandFailure {
            throw failure
        } catch let refusal as SealRefusal {
            throw CommandFailure(.badData, refusal.sentence)
        } catch StorageError.locked(let directory) {
            throw CommandFailure(
                .tryAgain, "\(directory) is in use; stop the node first: systemctl stop posthouse")
        } catch StorageError.full(let path) {
            throw CommandFailure(
                .inputOutput,
                "the disk of \(path) is full, and nothing changed; free space for a copy of the "
                    + "queue, then run this again")
        } catch let error as StorageError {
            throw CommandFailure(.inputOutput, error.remedy)
        } catch let fault as FileFault {
            throw .system("\(fault.operation) of \(fault.path) failed", fault.errno)
        } catch {
            throw CommandFailure(.internalFault, "\(error)")
        }
    }
}
