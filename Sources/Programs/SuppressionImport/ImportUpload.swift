// ImportUpload.swift - sends the addresses of an import to a node, a batch at a time.

package import API
package import CommandIO
import QueueModel

package struct ImportUpload {
    /// Sends one request, and returns how many of its addresses were new.
    package typealias Post = (SuppressionRequest) throws(CommandFailure) -> Int

    /// What the node keeps of an entry. Each case includes those before it.
    package enum Detail: Comparable {
        case reasons, times, causes
        /// Also the expiry, and which import has added it.
        case imports
        /// Also the hash of a From address, and a List-Id as the list.
        case narrowComplaints
    }

    /// Below the 1 MiB that a node takes in a request.
    private static let batchBytesMax = 900 << 10
    /// An election must not end a long import. Each attempt waits at the node for a leader.
    private static let attempts = 3

    /// Addresses that the node has confirmed, and how many of them were new to it.
    private(set) var done = 0, changed = 0
    /// The cluster's feature level has no place for the times of rows, and some rows had one.
    private(set) var hasDroppedTimes = false
    /// The feature level cannot store that refusals have added an entry, and some rows said so.
    private(set) var hasDroppedAutomatic = false
    private let post: Post
    private(set) var blank: SuppressionRequest
    private let detail: Detail
    private var batch: [SuppressionRequest.Entry] = []
    private var batchBytes = 0

    /// - Parameter blank: a request that names the list, and has no addresses.
    package init(_ blank: SuppressionRequest, detail: Detail, post: @escaping Post) {
        self.blank = blank
        self.detail = detail
        self.post = post
    }

    /// Whether the node can store an entry that ends by itself.
    var keepsExpiry: Bool { self.detail >= .imports }
    /// Whether the queue can tell bulk mail and unmarked mail from transactional mail.
    package var keepsScopes: Bool { self.detail >= .imports }
    var keepsNarrowComplaints: Bool { self.detail >= .narrowComplaints }

    mutating func mark(as importID: String) {
        if self.detail >= .imports { self.blank.importID = importID }
    }

    mutating func add(_ given: SuppressionRequest.Entry) throws(CommandFailure) {
        var entry = given
        if self.detail < .imports, entry.isAutomatic.take() == true {
            self.hasDroppedAutomatic = true
        }
        if self.detail < .causes {
            entry.cause = nil
            guard entry.list == nil else {
                throw CommandFailure(
                    .badData, "rows with a list need --account, or `posthouse cluster finalize`")
            }
        }
        self.batch.append(entry)
        // JSON may escape every byte. The rest is for the other members, and their names.
        self.batchBytes += 2 * (entry.address.utf8.count + (entry.reason?.utf8.count ?? 0)) + 280
        self.batchBytes += entry.list?.utf8.count ?? 0
        if self.batch.count == SuppressionRequest.entriesMax || self.batchBytes > Self.batchBytesMax
        {
            try self.flush()
        }
    }

    package mutating func flush() throws(CommandFailure) {
        guard !self.batch.isEmpty else { return }
        if self.detail >= .times {
            var request = self.blank
            request.entries = self.batch
            try self.send(request)
        } else {
            try self.sendByReason()
        }
        self.done += self.batch.count
        (self.batch, self.batchBytes) = ([], 0)
    }

    /// As release 0.2.0 takes them: one reason for all addresses of a request.
    private mutating func sendByReason() throws(CommandFailure) {
        if self.batch.contains(where: { $0.since != nil }) { self.hasDroppedTimes = true }
        let groups = Dictionary(grouping: self.batch) { $0.reason ?? "" }
        for (reason, entries) in groups.sorted(by: { $0.key < $1.key }) {
            for start in stride(from: 0, to: entries.count, by: SuppressionChange.addressesMax) {
                var request = self.blank
                request.reason = reason
                request.addresses = entries[start...].prefix(SuppressionChange.addressesMax)
                    .map(\.address)
                try self.send(request)
            }
        }
    }

    private mutating func send(_ request: SuppressionRequest) throws(CommandFailure) {
        for attempt in 1...Self.attempts {
            do {
                self.changed += try self.post(request)
                return
            } catch {
                let mayPass = error.status == .tryAgain || error.status == .noQuorum
                guard mayPass, attempt < Self.attempts else { throw error }
            }
        }
    }
}
