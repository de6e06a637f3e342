// TranscriptRoutes.swift - collects transcripts from all nodes.
//
// A transcript records an SMTP dialogue, and is stored only on the node that took part in the
// dialogue. The node that receives an API request therefore asks all members, and sorts their
// transcripts by time. A member that fails or does not answer within 5 seconds is listed as
// missing.
//
// Each node numbers its own transcripts, so the cursor has one position for each node. For example,
// the cursor `a:12,b:7` continues from position 12 on node a, and from position 7 on node b.
//
// Format    a request to a peer has an optional queue id, an optional rule and a cursor. The answer
//           has the next number, whether more follows, and a blob for each transcript. An empty
//           answer says that the node cannot tell. A cursor is `NODE:NUMBER,NODE:NUMBER`.

import API
import Cluster
package import HTTPServer
import History
import MailQueue
import Primitives
import QueueModel
import Raft
import SMTP

extension PeerTopic {
    fileprivate static let transcripts = PeerTopic("transcripts")
}

extension RouteList<HistoryService> {
    package static var transcripts: Self {
        var routes = Self()
        routes.add(API.transcripts) { service, _, input in
            try await service.transcripts(input.query)
        }
        return routes
    }
}

extension HistoryService {
    private static let peerTimeout = Duration.seconds(5)

    /// Answers the other nodes. Call it once, at the start.
    package func serveTranscripts() {
        self.node.serve(.transcripts) { request in
            guard await self.node.isFromMember(request) else { return [] }
            do {
                return try await self.answer(toTranscriptSearch: request.bytes)
            } catch {
                return []  // the asking node names this node in its answer
            }
        }
    }

    private func answer(toTranscriptSearch request: [UInt8]) async throws -> [UInt8] {
        var reader = ByteReader(request)
        var search = TranscriptSearch()
        if try reader.bool() { search.id = try QueueID(from: &reader) }
        if try reader.bool() { search.rule = try reader.varint() }
        let name = await self.node.state().name
        search.after = Self.positions(in: try reader.string())?[name] ?? 0
        let page = try await self.ask { [search] store throws(HistoryFault) in
            try store.transcripts(for: search)
        }
        var writer = ByteWriter()
        writer.varint(page.next)
        writer.bool(page.hasMore)
        for bytes in page.transcripts { writer.blob(bytes) }
        return writer.bytes
    }

    fileprivate func transcripts(_ query: TranscriptsQuery) async throws -> TranscriptsDocument {
        let id = try parseParameter("id", query.id, as: "a queue id") { QueueID(text: $0) }
        let rule = try parseParameter("rule", query.rule, as: "a rule's number") { UInt64($0) }
        guard var positions = Self.positions(in: query.after ?? "") else {
            throw APIError.invalid("after takes a cursor from `next`")
        }
        var answer = TranscriptsDocument()
        // This comes first, so that the last answer has all that was recorded before the end.
        if let rule { answer.isRecording = try await self.isInForce(rule) }
        var request = ByteWriter()
        request.optional(id) { $1.encode(into: &$0) }
        request.optional(rule) { $0.varint($1) }
        request.string(query.after ?? "")
        let pages = await self.node.askMembers(
            .transcripts, request.bytes, timeout: Self.peerTimeout)
        for (node, page) in pages {
            do {
                var reader = ByteReader(try page.get())
                positions[node] = try reader.varint()
                if try reader.bool() { answer.hasMore = true }
                while reader.remaining > 0 {
                    let transcript = try Transcript(try reader.blob())
                    answer.transcripts.append(TranscriptDocument(transcript, on: node))
                }
            } catch {
                answer.missingNodes.append(node)
            }
        }
        answer.transcripts.sort { ($0.lines.last?.time ?? "") < ($1.lines.last?.time ?? "") }
        answer.next = positions.map { "\($0.key):\($0.value)" }.sorted().joined(separator: ",")
        return answer
    }

    private func isInForce(_ rule: UInt64) async throws -> Bool {
        // Another node may have set the rule a moment ago. Its number is its log index.
        if await self.node.state().applied.index < rule { _ = await self.node.tryReadBarrier() }
        return try await self.node.read { queue, now in
            queue.records.standingRules(at: now).contains { $0.id == rule }
        }
    }

    private static func positions(in cursor: String) -> [NodeName: UInt64]? {
        var positions: [NodeName: UInt64] = [:]
        for part in cursor.split(separator: ",") {
            let words = part.split(separator: ":")
            guard words.count == 2, let number = UInt64(words[1]) else { return nil }
            positions[String(words[0])] = number
        }
        return positions
    }
}

extension TranscriptDocument {
    fileprivate init(_ transcript: Transcript, on node: NodeName) {
        self.init()
        self.kind = transcript.attempt == 0 ? "session" : "attempt"
        self.id = transcript.id?.text
        self.attempt = transcript.attempt == 0 ? nil : Int(transcript.attempt)
        self.node = node
        self.peer = transcript.peer
        self.recipients = transcript.recipients
        self.hasFailed = transcript.hasFailed
        self.lines = transcript.lines.map { line in
            var shown = Line()
            shown.time = (transcript.begunAt + line.offset).rfc3339
            shown.speaker = "\(line.speaker)"
            shown.text = line.text
            return shown
        }
    }
}
