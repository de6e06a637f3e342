// CaughtMail.swift - lets a test wait for, search and read the mail of `posthouse dev`.
//
// A test makes its application send a message, and asks for that message immediately. The message
// may still be in the drop folder of `sendmail` or in the queue, or a background job may not have
// sent it yet. A listing therefore first waits for all accepted mail. With `wait`, the listing is
// repeated after each change of the node's state until a message matches.
//
// A real relay adds the unsubscribe link during delivery, which never happens here. The link is
// added when the message is read instead, with the host and port of the request. For example, a
// browser gets `http://localhost:18025/unsubscribe/…` through a published port, while a test in
// another container gets `http://mail:8025/unsubscribe/…` for the same message.

import API
import Cluster
import Feedback
import HTTPServer
import History
import MailQueue
import NIOCore
import Networking
import Primitives
import QueueModel
import Raft
import SMTP
import Synchronization

extension ContentService {
    struct Pickup: Sendable {
        let catchUp: @Sendable () async throws -> Void
    }

    /// The longest wait for work that the node normally finishes at once.
    private static let settlingTimeMax = Duration.seconds(5)

    package func attach(pickup catchUp: @escaping @Sendable () async throws -> Void) {
        self.pickup.withLock { $0 = Pickup(catchUp: catchUp) }
    }

    func awaitAcceptedMail() async throws {
        let pickup = self.pickup.withLock { $0 }
        try await pickup.catchUp()
        let end = SystemClock.bootTime() + Self.settlingTimeMax
        while try await self.node.read({ QueueCounts.shown(at: $1, in: $0).due }) > 0,
            SystemClock.bootTime() < end
        {
            try await self.node.pause()
        }
    }

    func listCaught(_ query: KeptQuery, for call: Call) async throws -> KeptListDocument {
        let end = try SystemClock.bootTime() + EventsQuery.waitTime(query.wait)
        if query.wait != nil { try call.refuseIfCrowded() }
        try await self.awaitAcceptedMail()
        let search = TextSearch()
        while true {
            let index = await self.node.state().applied.index
            let list = try await self.inTurn(of: call) {
                try await self.list(query, for: call, search: search)
            }
            guard list.messages.isEmpty, SystemClock.bootTime() < end else { return list }
            repeat {
                try await self.node.pause()
            } while await self.node.state().applied.index == index && SystemClock.bootTime() < end
        }
    }

    /// Returns the fields that a delivery would add for the message's first recipient.
    func unsubscribeFields(of message: ReadableMessage, for call: Call) async throws -> String {
        guard let list = message.envelope.facts[text: .list],
            let first = message.envelope.recipients.first
        else { return "" }
        var header = HeaderSurvey()
        var pieces = try await self.open(message)
        while !header.hasEnded, let piece = try await pieces.next() {
            piece.withUnsafeReadableBytes { header.add($0) }
        }
        guard !header.hasUnsubscribe else { return "" }
        // The node creates the secret of the links shortly after its first start.
        let end = SystemClock.bootTime() + Self.settlingTimeMax
        while self.tokens.key == nil, SystemClock.bootTime() < end { try await self.node.pause() }
        guard let key = self.tokens.key else {
            throw APIError(.busy, "the node is starting; try again")
        }
        var copy = Addressee(
            message: message.row.id, recipient: 0, account: message.account, address: first.address)
        copy.list = list
        copy.sender = message.envelope.sender
        let link = FeedbackOptions.linkPath + String(buffer: FeedbackTokenWriter(key).sealed(copy))
        let post = "List-Unsubscribe-Post: List-Unsubscribe=One-Click\r\n"
        return "List-Unsubscribe: <\(call.clientURL)\(link)>\r\n"
            + (header.hasUnsubscribePost ? "" : post)
    }
}

extension ContentDocument {
    /// Points the links that have replaced `{{unsubscribe_url}}` at the request's host and port.
    func withLinks(for call: Call) -> Self {
        guard let url = call.rules.url, url != call.clientURL else { return self }
        let stored = url + FeedbackOptions.linkPath
        let shown = call.clientURL + FeedbackOptions.linkPath
        var document = self
        document.text = self.text?.replacing(stored, with: shown)
        document.html = self.html?.replacing(stored, with: shown)
        for index in self.header.indices {
            document.header[index].value = self.header[index].value.replacing(stored, with: shown)
        }
        return document
    }
}

/// Searches the decoded content of messages. A request that waits reads each message only once.
final class TextSearch: Sendable {
    private let misses = Mutex<Set<QueueID>>([])

    func finds(
        _ words: String?, in message: ReadableMessage, of service: ContentService
    ) async throws -> Bool {
        guard let words else { return true }
        let id = message.row.id
        if self.misses.withLock({ $0.contains(id) }) { return false }
        let found: MessageOutline.Found
        do {
            found = try await service.open(message).outline()
        } catch {
            // Another test may have deleted the message during this search.
            guard try await service.keptRow(id) == nil else { throw error }
            return false
        }
        let subject = found.fields.first { $0.name.lowercased() == "subject" }?.value
        var texts: [String] = [subject ?? "", found.text?.text ?? ""]
        if let html = found.html { texts += SearchableHTML.forms(of: html.text) }
        let all = texts.joined(separator: "\n")
        if SubjectWords(words).occur(in: all) { return true }
        self.misses.withLock { _ = $0.insert(id) }
        return false
    }
}
