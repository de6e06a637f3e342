// ContentMemory.swift - limits the message content that a node's admission holds in memory.
//
// A small message stays in memory until its verdict. A larger one holds one block, plus its
// beginning for the first delivery attempt. Each is bounded, but there may be `relay.max_sessions`
// of them. So:
// 1 Above `admittedBytes`, new messages get 452 4.3.1, and content kept only for speed is dropped.
// 2 A message that would exceed `bytes` is discarded at once and gets 452 4.3.1 after its end.
// 3 Long lists of recipients have a limit of their own. Beyond it, RCPT gets 452 4.3.1.
// Sessions never wait for memory, so they cannot deadlock over it.
// Counted   by retained buffers, not by the bytes in them: a client that sends one byte at
//           a time keeps a whole buffer for each.

import Networking
package import Settings
import Synchronization

package final class ContentMemory: Sendable {
    package enum Limit {
        /// Maximum bytes held by all incoming messages.
        package static let bytes = 256 << 20
        /// Above this, no new message starts. The rest is reserved for messages in progress.
        package static let admittedBytes = 192 << 20
        /// Recipients are counted in groups. A message's first is free (RFC 5321 §4.5.3.1.8).
        static let groupRecipients = 100
        /// What a group takes on its way to the queue.
        static let groupBytes = 64 << 10
    }

    private let bytes: Int
    private let admittedBytes: Int
    private let held = Atomic<Int>(0)
    private let groupsMax: Int
    private let groups = Atomic<Int>(0)

    package init(
        bytes: Int = Limit.bytes, admittedBytes: Int = Limit.admittedBytes,
        envelopeBytes: Int = .max
    ) {
        self.bytes = bytes
        self.admittedBytes = admittedBytes
        self.groupsMax = envelopeBytes / Limit.groupBytes
    }

    package convenience init(for settings: Settings) {
        let limit = MemoryLimit(configured: settings.node.memoryBytes)
        self.init(
            bytes: limit.scaled(Limit.bytes), admittedBytes: limit.scaled(Limit.admittedBytes),
            envelopeBytes: limit.bytes / 8)
    }

    /// Counts one more group for a message that has `own`. The only long list may have any length.
    func takeGroup(beside own: Int) -> Bool {
        let before = self.groups.add(1, ordering: .relaxed).oldValue
        if before < self.groupsMax || before == own { return true }
        self.release(groups: 1)
        return false
    }

    func release(groups: Int) { self.groups.subtract(groups, ordering: .relaxed) }

    /// Bytes that are held now.
    package var heldBytes: Int { self.held.load(ordering: .relaxed) }

    /// Whether new messages may start and optional content may stay cached.
    var hasRoom: Bool { self.heldBytes < self.admittedBytes }

    /// Updates one message's usage. Returns false and changes nothing if it would exceed the limit.
    func change(from before: Int, to after: Int) -> Bool {
        let sum = self.held.wrappingAdd(after - before, ordering: .relaxed).newValue
        guard after > before, sum > self.bytes else { return true }
        self.held.wrappingSubtract(after - before, ordering: .relaxed)
        return false
    }
}
