// PendingStores.swift - Raft store requests that wait for a journal sync.
//
// Order     1 Entries and hard state go to the journal. 2 The journal reports its durable position.
//           3 Raft gets the last ticket covered, and a synced snapshot replaces the queue.

import DequeModule
import Networking
import Raft
import Storage

/// Confined to the node's loop.
final class PendingStores {
    /// A store that the journal has not synced yet.
    struct Store {
        var ticket: UInt64
        var position: UInt64
        /// Nil: it has not changed.
        var hardState: HardState?
        /// A snapshot that replaces the queue once this store is synced.
        var installs: PreparedSnapshot?
        /// When it was handed to the journal.
        var since = SystemClock.bootTime()
    }

    private let storage: Storage
    /// In the order of their tickets.
    private var stores = Deque<Store>(minimumCapacity: 256)
    /// The newest hard state that is known to be synced.
    private(set) var durable: HardState

    init(_ storage: Storage, durable: HardState) {
        self.storage = storage
        self.durable = durable
    }

    var isEmpty: Bool { self.stores.isEmpty }
    var first: Store? { self.stores.isEmpty ? nil : self.stores[0] }

    func add(_ store: Store) { self.stores.append(store) }

    /// - Parameters:
    ///   - position: the journal position to wait for if the request is empty.
    ///   - snapshot: the snapshot to install once the store is synced.
    func add(
        _ request: StoreRequest, behind position: UInt64? = nil,
        installing snapshot: PreparedSnapshot? = nil
    ) {
        let isEmpty = request.entries.isEmpty && request.hardState == nil
        let last =
            isEmpty
            ? position ?? self.storage.lastPosition
            : self.storage.append(
                request.entries, request.hardState, urgency: EntryUrgency(of: request))
        self.add(
            Store(
                ticket: request.ticket, position: last, hardState: request.hardState,
                installs: snapshot))
    }

    /// Removes and returns the oldest store if the journal has synced it.
    func next(upTo durable: UInt64) -> Store? {
        guard !self.isEmpty, self.stores[0].position <= durable else { return nil }
        self.durable = self.stores[0].hardState ?? self.durable
        return self.stores.popFirst()
    }
}
