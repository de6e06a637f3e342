// NodeSeal.swift - ensures that this node has the cluster's current seal key.
//
// The seal key decrypts the cluster's secrets. A replicated row, the keyring, has only its id; the
// key itself is in a file on each node. A node lacks the key if it is new, if its disk was emptied,
// or if it was down while the key was replaced.
//
// This class watches the keyring's row. While the key is missing from memory or from the file, it
// rereads the file, asks the peers and saves the key, with pauses from 50 ms to 1 s. Its watch is
// the node's first, so the keyring is never older than a row that it must decrypt.
//
// A node without the key must not handle mail, so this class posts a notice that withholds mail
// (see MailGate). A starting node posts the notice immediately. A node that already serves mail
// waits 5 seconds, during which it can still decrypt the earlier secrets.
//
// For example, a running node misses `seal rotate` during a short network outage. It later applies
// the new keyring, and fetches the key from a peer within those 5 seconds, so the new key causes no
// refusal of mail.
//
// See       SealService (for callers), SealPeers; Docs/Internals/Secrets.md.

import Logging
import Networking
import NodeAPI
import Primitives
import QueueModel
import Storage
import Synchronization
import Tables

/// `@unchecked Sendable`: `state` and `file` guard themselves; the rest is confined to the loop.
final class NodeSeal: @unchecked Sendable {
    /// A running node serves mail for this long without the key, so that a fetch refuses no mail.
    static let gracePeriod = Duration.seconds(5)

    struct State {
        var row: SealKeyringRow?
        /// The data keys of `row`, or of the last row that this node could open.
        var keyring: SealKeyring?
        var isOpen = true
        var keys: [SealKey] = []
        /// The ids of the keys in the file.
        var saved: Set<UInt64> = []
        /// Why the last use of the key file failed, if it did.
        var fault: SealKeyFault?
        /// A caller on this node is making a new row.
        var isChanging = false

        /// The id of the row's seal key if the file has it, else 0.
        var savedKey: UInt64 {
            self.row.flatMap { self.saved.contains($0.current.sealKey) ? $0.current.sealKey : nil }
                ?? 0
        }

        var isSettled: Bool { self.row == nil || self.isOpen && self.savedKey != 0 }

        fileprivate mutating func unwrap() {
            if self.keyring?.row != self.row {
                self.keyring = self.row.flatMap { SealKeyring($0, keys: self.keys) ?? self.keyring }
            }
            self.isOpen = self.keyring?.row == self.row
        }
    }

    let state = Mutex(State())
    /// The lock is held during file I/O, so it must not be taken on the node's loop.
    private let file: Mutex<SealKeyFile>
    let path: String
    let isSupplied: Bool
    private let context: NodeContext
    private var listeners: [@Sendable () -> Void] = []
    /// The state of which the listeners were last notified.
    private var told: (row: SealKeyringRow?, isOpen: Bool) = (nil, true)
    private var hasBegun = false
    /// This time is nil while the row's key is both in memory and on the disk.
    private var unsettledSince: Instant?
    private var isFetching = false
    private var posted: StatusReason?

    init(_ context: NodeContext, _ tables: NodeTables, file: SealKeyFile) {
        (self.context, self.path, self.isSupplied) = (context, file.path, file.isSupplied)
        self.file = Mutex(file)
        self.exchange([])
        tables.watch(SealKeyringRow.table) { [unowned self] view in
            self.state.withLock {
                $0.row = ResidentRows<SealKeyringRow>(view)[SealKeyringRow.only]
                $0.unwrap()
            }
            self.review()
        }
    }

    func begin() {
        self.hasBegun = true
        if let node = self.context.node { SealPeers.serve(on: node) }
        self.review()
    }

    func onChange(_ listener: @escaping @Sendable () -> Void) { self.listeners.append(listener) }

    // MARK: Any thread.

    /// Adds `keys` to memory and to the file, and loads the file's keys into memory.
    ///
    /// - Returns: the keys of the file.
    @discardableResult
    func add(_ keys: [SealKey]) async -> Result<[SealKey], SealKeyFault> {
        let result = await withCheckedContinuation { continuation in
            Task { await BlockingWork.run { continuation.resume(returning: self.exchange(keys)) } }
        }
        await withCheckedContinuation { continuation in
            self.context.onLoop { continuation.resume(returning: self.review()) }
        }
        return result
    }

    @discardableResult
    private func exchange(_ keys: [SealKey]) -> Result<[SealKey], SealKeyFault> {
        self.file.withLock { file in
            let result = Result { () throws(SealKeyFault) in try file.add(keys) }
            var (found, fault) = ([SealKey](), SealKeyFault?.none)
            switch result {
            case .success(let all): found = all
            case .failure(let error):
                fault = error
                // A file that cannot be written may still be read; if not, `fault` says why.
                if case .success(let all) = Result(catching: { try file.read() }) { found = all }
            }
            self.state.withLock { state in
                state.keys = state.keys.adding(found + keys)
                (state.saved, state.fault) = (Set(found.map(\.id)), fault)
                state.unwrap()
            }
            return result
        }
    }

    /// The keys of this node that the keyring lists, with the newest last.
    var keysInUse: [SealKey] {
        let (row, keys) = self.state.withLock { ($0.row, $0.keys) }
        let known = Dictionary(keys.map { ($0.id, $0) }) { first, _ in first }
        return [].adding(row?.generations.compactMap { known[$0.sealKey] } ?? [])
    }

    private func fetch() async {
        var retries = Backoff(from: .milliseconds(50), to: .seconds(1))
        while let node = await self.nodeWhileUnsettled() {
            // An operator may have put the key into the file, or made room for it.
            await self.add(self.keysInUse)
            if let id = self.state.withLock({ $0.isOpen ? nil : $0.row?.current.sealKey }) {
                await SealPeers(node).fetch(id)
            }
            if self.state.withLock({ $0.isSettled }) { continue }
            guard await Periodic.wait(retries.next()) else { return }
        }
    }

    private func nodeWhileUnsettled() async -> NodeAccess? {
        await withCheckedContinuation { continuation in
            self.context.onLoop {
                self.isFetching =
                    self.context.phase != .stopped && !self.state.withLock { $0.isSettled }
                let node = self.isFetching ? self.context.node : nil
                continuation.resume(returning: node.map(NodeAccess.init))
            }
        }
    }

    // MARK: On the node's loop.

    /// Runs after each change, and once a second.
    func review() {
        guard self.hasBegun, let node = self.context.node else { return }
        let state = self.state.withLock { $0 }
        if self.told != (state.row, state.isOpen) {
            self.told = (state.row, state.isOpen)
            for listener in self.listeners { listener() }
        }
        self.unsettledSince = state.isSettled ? nil : self.unsettledSince ?? SystemClock.bootTime()
        self.post(self.notice(state), on: node)
        if self.context.sealKey != state.savedKey {
            self.context.sealKey = state.savedKey
            node.inventories.tellChanges()
        }
        guard !state.isSettled, !self.isFetching, self.context.phase != .stopped else { return }
        self.isFetching = true
        Task { await self.fetch() }
    }

    /// A notice without a sentence only closes the gate.
    private func post(_ notice: StatusReason?, on node: Node) {
        guard notice != self.posted else { return }
        self.context.vitals.set(notice.map { $0.sentence.isEmpty ? [] : [$0] } ?? [], from: "seal")
        node.withholdMail(notice?.label == .noSealKey, for: "seal")
        if let notice, !notice.sentence.isEmpty {
            self.context.logger.error(
                "the seal key cannot be read from this node's disk",
                metadata: ["reason": "\(notice.sentence)", "remedy": "\(notice.remedy)"])
        } else if notice == nil, self.posted?.sentence.isEmpty == false {
            self.context.logger.notice("the seal key is on this node's disk now")
        }
        self.posted = notice
    }

    private func notice(_ state: State) -> StatusReason? {
        guard let since = self.unsettledSince, let row = state.row else { return nil }
        guard SystemClock.bootTime() - since >= Self.gracePeriod else {
            // A node that has taken no mail yet begins only with the key.
            let waits = self.context.phase != .ready || self.posted?.label == .noSealKey
            return !state.isOpen && waits ? StatusReason(.noSealKey, "") : nil
        }
        let (name, key) = (self.context.identity.node, SealKey.name(row.current.sealKey))
        let cause = state.fault.map { " (\($0))" } ?? ""
        guard !state.isOpen else {
            return StatusReason(
                .sealKeyUnsaved, "\(name) has seal key \(key) only in memory\(cause)",
                remedy:
                    "make \(self.path) writable, or put the output of "
                    + "posthouse seal export FILE there")
        }
        let sentence = "\(name) lacks seal key \(key), so it accepts and delivers no mail\(cause)"
        // The usual remedy ends with a reset, which would give up a key that is not lost.
        guard cause.contains("cannot read") else { return StatusReason(.noSealKey, sentence) }
        return StatusReason(
            .noSealKey, sentence, remedy: "let the relay's user own and read \(self.path)")
    }
}
