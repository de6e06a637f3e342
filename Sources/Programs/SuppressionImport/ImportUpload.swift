// ImportUpload.swift - sends the addresses of an import to a node, a batch at a time.

package import API
package import CommandIO

package struct ImportUpload {
    /// Sends one request, and returns how many of its addresses were new.
    package typealias Post = (SuppressionRequest) throws(CommandFailure) -> Int

    /// Below the 1 MiB that a node takes in a request.
    private static let batchBytesMax = 900 << 10
    /// An election must not end a long import. Each attempt waits at the node for a leader.
    private static let attempts = 3

    /// Addresses that the node has confirmed, and how many of them were new to it.
    private(set) var done = 0, changed = 0
    private let post: Post
    private(set) var blank: SuppressionRequest
    private var batch: [SuppressionRequest.Entry] = []
    private var batchBytes = 0

    /// - Parameter blank: a request that names the list, and has no addresses.
    package init(_ blank: SuppressionRequest, post: @escaping Post) {
        self.blank = blank
        self.post = post
    }

    mutating func mark(as importID: String) { self.blank.importID = importID }

    mutating func add(_ entry: SuppressionRequest.Entry) throws(CommandFailure) {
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
        var request = self.blank
        request.entries = self.batch
        try self.send(request)
        self.done += self.batch.count
        (self.batch, self.batchBytes) = ([], 0)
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
