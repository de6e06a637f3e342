// TranscriptReading.swift - fetches transcripts, and writes them as people read them.

import API
import CommandIO
import Glibc
import Primitives

extension TranscriptDocument {
    var text: String {
        let what = self.attempt.map { "Attempt \($0) to" } ?? "Session of"
        let head: [String?] = [
            "\(what) \(self.peer) on node \(self.node)", self.id.map { "message \($0)" },
            self.lines.first.map { "\($0.time.prefix(10)) UTC" }, self.hasFailed ? "failed" : nil,
        ]
        let marks = ["client": "C:", "server": "S:"]
        let lines: [String] = self.lines.map { line in
            "  \(line.time.dropFirst(11).dropLast()) \(marks[line.speaker] ?? "--") \(line.text)"
        }
        let title = head.compactMap { $0 }.joined(separator: ", ")
        return "\n" + Human.lines([title] + lines)
    }
}

struct TranscriptReader {
    private static let pollMicroseconds: UInt32 = 300_000

    private let api: APISession
    private var toldNodes: Set<String> = []

    init(_ api: APISession) { self.api = api }

    /// Adds `transcripts` to each message of a trace.
    mutating func adding(to trace: JSON) throws(CommandFailure) -> JSON {
        var messages: [JSON] = []
        for case .object(let members) in trace["messages"]?.asList ?? [] {
            var query = TranscriptsQuery()
            query.id = JSON.object(members)["id"]?.asText
            var found: [TranscriptDocument] = []
            try self.read(query, follows: false) { found.append($0) }
            found.sort { ($0.lines.last?.time ?? "") < ($1.lines.last?.time ?? "") }
            let list = JSON.Member(name: "transcripts", value: .list(found.map(\.json)))
            messages.append(.object(members + [list]))
        }
        guard case .object(let members) = trace else { return trace }
        let replacement = JSON.Member(name: "messages", value: .list(messages))
        return .object(members.map { $0.name == "messages" ? replacement : $0 })
    }

    /// Prints what a rule has recorded, as text or as one line of JSON each.
    ///
    /// - Parameter follows: goes on until the rule ends.
    mutating func print(ofRule rule: String, follows: Bool) throws(CommandFailure) {
        var query = TranscriptsQuery()
        query.rule = rule
        let api = self.api
        var count = 0
        try self.read(query, follows: follows) { transcript in
            count += 1
            api.show(document: transcript, text: \.text)
        }
        if count == 0 { api.terminal.tell("no transcript of rule \(Human.safe(rule)) was found") }
    }

    private mutating func read(
        _ query: TranscriptsQuery, follows: Bool, _ take: (TranscriptDocument) -> Void
    ) throws(CommandFailure) {
        let client = try self.api.client
        var query = query
        var hasFailed = false
        while true {
            let page: TranscriptsDocument
            do {
                page = try client.call(API.transcripts, query: query).value
            } catch {
                let isReached = query.after != nil || error.status != .noNodeReachable
                guard follows, isReached, error.status.isTransient else { throw error }
                if !hasFailed {
                    self.api.terminal.tell("posthouse: \(error.message); trying again")
                }
                hasFailed = true
                sleep(1)
                continue
            }
            hasFailed = false
            query.after = page.next
            for transcript in page.transcripts { take(transcript) }
            for node in page.missingNodes where self.toldNodes.insert(node).inserted {
                self.api.terminal.tell(
                    "posthouse: the transcripts of node \(Human.safe(node)) are missing: it does "
                        + "not answer, or its history is off")
            }
            if page.hasMore { continue }
            guard follows, page.isRecording else { return }
            usleep(Self.pollMicroseconds)
        }
    }
}
