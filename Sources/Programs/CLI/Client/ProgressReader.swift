// ProgressReader.swift - reads the answer to a long request, and shows its progress on a terminal.
//
// Takes     the body of an answer of the type `ProgressDocument.mediaType`, in pieces of any size.
// Gives     the status and the body that the request would have had without progress.
// See       LongRequest, which is the node's side.

import API
import CommandIO
import Networking
import Primitives
import Synchronization

/// What a command tells of work that the node counts.
struct CountedWork: Sendable {
    /// For example "dropping".
    var activity: String
    /// The expected number of recipients, if a dry run has told it.
    var total: Int?
    var unit = "recipients"
    /// False for work that the node completes without its client.
    var isStoppable = true
}

final class ProgressReader: Sendable {
    private static let lineBytesMax = 4096

    private struct State {
        var bar: ProgressBar?
        /// The incomplete line; after the line with the status, the body.
        var bytes: [UInt8] = []
        var last: ProgressDocument?
        var hasAskedToStop = false
    }

    private let terminal: Terminal
    private let work: CountedWork?
    private let startedAt: Int64
    private let state = Mutex(State())

    init(_ terminal: Terminal, _ work: CountedWork?) {
        self.terminal = terminal
        self.work = work
        self.startedAt = terminal.now()
    }

    /// Makes the request ask for progress.
    func attach(to request: inout HTTPClient.Request) {
        request.headers.append((ProgressDocument.requestField, "true"))
        request.sinkType = ProgressDocument.mediaType
        let bytesMax = request.bytesMax ?? 0
        request.sink = { try self.receive($0, bodyBytesMax: bytesMax) }
        if self.work?.isStoppable == true { request.wantsStop = { self.wantsStop() } }
    }

    /// Replaces an answer with progress by the result that it ends with.
    func result(of response: HTTPClient.Response) throws(CommandFailure) -> HTTPClient.Response {
        guard response.mediaType == ProgressDocument.mediaType else { return response }
        let (status, body) = self.state.withLock { ($0.last?.status, $0.bytes) }
        guard let status else {
            throw CommandFailure(.noNodeReachable, "the node's answer ends without a result")
        }
        var result = HTTPClient.Response(status: status, mediaType: "application/json", body: body)
        result.release = response.release
        return result
    }

    /// Adds what is known about the work to the failure of a request that has got no result.
    func explain(_ failure: CommandFailure) -> CommandFailure {
        guard let last = self.state.withLock({ $0.last }) else { return failure }
        var failure = failure
        if let done = last.done, self.work?.isStoppable != false {
            failure.message +=
                "; at least \(Human.count(done)) recipients had been handled; "
                + "repeat the command for the rest"
        } else {
            failure.message += "; the node had begun the work, and may still complete it"
        }
        return failure
    }

    /// Call this before anything else is printed.
    func clear() { self.state.withLock { $0.bar?.clear() } }

    private func receive(_ bytes: [UInt8], bodyBytesMax: Int) throws {
        try self.state.withLock { state in
            state.bytes += bytes
            while state.last?.status == nil, let end = state.bytes.firstIndex(of: 10) {
                let line = ProgressDocument(reading: try JSON.parse(Array(state.bytes[..<end])))
                state.bytes.removeSubrange(...end)
                state.last = line
                if line.status == nil { self.show(line, &state) }
            }
            let limit = state.last?.status == nil ? Self.lineBytesMax : bodyBytesMax
            guard state.bytes.count <= limit else {
                throw HTTPFailure("the answer is too long", kind: .tooLarge)
            }
        }
    }

    private func show(_ line: ProgressDocument, _ state: inout State) {
        let seconds = (self.terminal.now() - self.startedAt) / 1000
        var text = "waiting for the node"
        var share: Double?
        if let work, let done = line.done {
            let total = work.total.map { " of \(Human.count($0))" } ?? ""
            text = "\(work.activity): \(Human.count(done))\(total) \(work.unit)"
            share = work.total.map { Double(done) / Double(max(1, $0)) }
        }
        if state.bar == nil { state.bar = ProgressBar(self.terminal) }
        state.bar?.show(share, "\(text), \(seconds) s")
    }

    private func wantsStop() -> Bool {
        guard Interrupt.isPending else { return false }
        self.state.withLock { state in
            guard !state.hasAskedToStop else { return }
            state.hasAskedToStop = true
            state.bar?.clear()
            // Without a line of progress, the node's release is still unknown.
            let caveat = state.last == nil ? "; its answer will say how far it got" : ""
            self.terminal.tell("asking the node to stop\(caveat)")
        }
        return true
    }
}
