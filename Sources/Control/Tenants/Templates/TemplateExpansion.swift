// TemplateExpansion.swift - queues the messages of a request that has values for each recipient.
//
// A request with `each` is small, but its messages are not: 100 KB of content and 1,000 recipients
// make 100 MB. Composing all of them at once would exceed a small node's memory, and a few such
// requests would occupy every core. Therefore:
//
// 1. The sizes are calculated from the template. The request is refused before anything is stored
//    if its messages exceed the account's quota.
// 2. The messages are composed and admitted in windows of about 1 MiB, which is ten messages in the
//    example. A window counts as upload memory, and is freed before the next one is composed.
// 3. An account has one window in progress however many requests it sends, and so has a platform.
//    One thread composes the windows of all senders in turn, and another the larger messages.
//
// Each message has its own idempotency key, as in a batch. If the node dies after 400 messages, the
// repeated request finds 400 keys, and only the other 600 messages get here.
//
// An unsubscribe link contains the queue id, by which the event `unsubscribed` finds the message's
// `meta`. So the id is reserved before the message is composed. If the reservation ends early (see
// Reservations), the link still unsubscribes, but its event lacks the message's details.

import API
import Admission
import Cluster
import Directories
import Feedback
import HTTPServer
import MailPolicy
import MailQueue
import NIOCore
import Networking
import NodeAPI
import Primitives
import QueueModel
import SMTP

struct TemplateExpansion: Sendable {
    enum Limit {
        /// The size limit of all messages of one request.
        static let requestBytes = 512 << 20
        /// The size limit of a window, unless the window has only one message.
        static let windowBytes = 1 << 20
        /// A message counts as at least this size in a window, which therefore has at most 64.
        static let messageBytesMin = 16 << 10
        /// A request up to this size, such as a password reset, does not wait for its account's
        /// other windows.
        static let smallRequestBytes = 64 << 10
    }

    /// Admission adds about this much to each message, in fields such as Received.
    private static let addedBytes = 400
    /// The stream and the list are predicted from this much of a header.
    private static let headerBytesMax = 64 << 10
    private static let thread = DedicatedThreads(count: 1)
    private static let threadForLargeMessages = DedicatedThreads(count: 1)

    private let service: MessageService
    private let call: Call
    private let principal: Principal
    private let policy: AdmissionPolicy
    /// This is `principal` with its account, as admission will see it.
    private let identified: Principal

    init(_ service: MessageService, _ call: Call, _ principal: Principal) {
        let policy = service.admission.rules.policy
        var identified = principal
        policy.confineToTests(&identified)
        policy.identify(&identified, among: service.accounts)
        self.service = service
        self.call = call
        self.principal = principal
        self.policy = policy
        self.identified = identified
    }

    /// Queues the messages that have no result yet. Some of the messages may be composed already.
    func run(
        _ batch: [Injection], _ keys: [IdempotencyKey?], _ known: [InjectionResult?]
    ) async throws(NodeError) -> [InjectionResult] {
        // The caller has passed a read barrier since it looked, so more keys may be known now.
        var results: [InjectionResult?] = zip(known, try await self.service.lookUp(keys)).map {
            $0 ?? $1
        }
        let open = batch.indices.filter { results[$0] == nil }
        let windows = Self.windows(of: open, in: batch)
        guard let largest = windows.map(\.bytes).max() else { return results.compactMap(\.self) }
        let turns = largest > Limit.smallRequestBytes ? self.call.sharingOwners : []
        do throws(APIError) {
            try await self.checkQuota(for: open.map { batch[$0] })
            for (indexes, _) in windows {
                let done = try await self.service.turns.holding(turns) { () throws(APIError) in
                    try await self.queue(indexes.map { batch[$0] }, indexes.map { keys[$0] })
                }
                for (index, result) in zip(indexes, done) { results[index] = result }
                // The remaining messages would be composed in vain, or would each time out.
                for case .refused(.queue(let refusal), _) in done
                where refusal != .accountQuota {
                    throw NodeError.refused(refusal == .timedOut ? .unavailable : refusal).apiError
                }
            }
        } catch {
            return results.map { $0 ?? .failed(error) }
        }
        return results.compactMap(\.self)
    }

    private static func windows(
        of indexes: [Int], in batch: [Injection]
    ) -> [(indexes: [Int], bytes: Int)] {
        var windows: [(indexes: [Int], bytes: Int)] = []
        for index in indexes {
            let bytes = max(Limit.messageBytesMin, batch[index].expectedBytes)
            if let last = windows.indices.last, windows[last].bytes + bytes <= Limit.windowBytes {
                windows[last].indexes.append(index)
                windows[last].bytes += bytes
            } else {
                windows.append(([index], bytes))
            }
        }
        return windows
    }

    // MARK: The quota

    /// Reserves nothing: `apply` still decides about each message.
    private func checkQuota(for batch: [Injection]) async throws(APIError) {
        guard self.identified.account?.hasQuota == true else { return }
        var planned: [(facts: Facts<MessageFact>, bytes: Int)] = []
        var known: (template: MessageTemplate?, facts: Facts<MessageFact>) = (nil, .init())
        for mail in batch {
            if mail.entry == nil || mail.entry?.template !== known.template {
                // Admission refuses a message whose fields are invalid, so it needs no quota.
                known = (mail.entry?.template, (try? self.facts(of: mail)) ?? .init())
            }
            planned.append((known.facts, mail.expectedBytes + Self.addedBytes))
        }
        let fit = await self.service.node.peek { [planned] queue, _ in queue.quotaFit(of: planned) }
        let bytes = planned.reduce(0) { $0 + $1.bytes }
        let subject = "\(planned.count) messages with about \(bytes) bytes"
        switch fit {
        case .now: return
        case .later:
            var error = NodeError.refused(.accountQuota).apiError
            error.reason = "\(subject) exceed what is left of the account's quota"
            throw error
        case .never:
            throw APIError(
                .tooLarge, "\(subject) exceed the account's whole quota; send fewer in one request")
        }
    }

    /// Predicts the account, the stream and the list that admission will give the message.
    private func facts(of mail: Injection) throws(APIError) -> Facts<MessageFact> {
        var header = mail.content
        if let entry = mail.entry {
            header.writeString(
                entry.headers.map { "\($0.name): \($0.value)\r\n" }.joined() + "\r\n")
        }
        var envelope = mail.message(with: nil).envelope
        var reader = self.policy.reader(for: self.identified, sender: envelope.sender)
        _ = reader.readChunk(&header, count: Self.headerBytesMax)
        do { try self.policy.read(reader.ownFields, into: &envelope) } catch {
            throw APIError(error, of: [])
        }
        self.policy.annotate(&envelope, of: self.identified, limit: nil)
        envelope.facts.classify(stated: self.identified.stream, header: reader.header.lists)
        if self.identified.isTest { envelope.facts[number: .countsAsTest] = 1 }
        return envelope.facts
    }

    // MARK: One window

    /// A failure applies to the rest of the request too.
    private func queue(
        _ window: [Injection], _ keys: [IdempotencyKey?]
    ) async throws(APIError) -> [InjectionResult] {
        try self.call.checkKey()
        let bytes = window.reduce(0) { $0 + ($1.entry?.bytes ?? 0) }
        try self.call.countAsUpload(bytes)
        defer { self.call.releaseUpload(bytes) }
        let admission = self.service.admission
        var window = window
        // Releasing has no effect on an id that a message has used.
        defer { for id in window.compactMap(\.reservedID) { admission.intake.release(id) } }
        for index in window.indices where window[index].entry?.needsLink == true {
            guard let id = await admission.reserveID() else { throw NodeError.noQuorum.apiError }
            window[index].reservedID = id
        }
        let thread = bytes > Limit.windowBytes ? Self.threadForLargeMessages : Self.thread
        let composed = await thread.run { [window] in window.map { self.compose($0) } }
        var results = [InjectionResult?](repeating: nil, count: window.count)
        for (index, one) in composed.enumerated() {
            switch one {
            case .success(let mail): window[index] = mail
            case .failure(let error): results[index] = .failed(error)
            }
        }
        do {
            return try await self.service.admit(window, keys, results, of: self.principal)
        } catch {
            // Some of the messages may be queued.
            throw NodeError.timedOut.apiError
        }
    }

    private func compose(_ mail: Injection) -> Result<Injection, APIError> {
        var mail = mail
        guard let entry = mail.entry else { return .success(mail) }
        do {
            let link = try self.link(for: mail)
            try entry.compose(&mail, link: link)
            return .success(mail)
        } catch {
            return .failure(error.shortened)
        }
    }

    /// Returns an empty text if the message needs no link.
    private func link(for mail: Injection) throws(APIError) -> String {
        guard let id = mail.reservedID else { return "" }
        let facts = try self.facts(of: mail)
        guard let list = facts[text: .list] else {
            throw .invalid("{{unsubscribe_url}} needs \"list\", or the header field Posthouse-List")
        }
        guard let start = self.service.tokens.linkStart else {
            throw .invalid("{{unsubscribe_url}} needs the setting api.url; ask the operator")
        }
        guard let key = self.service.tokens.key else { throw NodeError.starting.apiError }
        // A test key can read its own mail, and must not be able to unsubscribe a real reader.
        let isInert = self.identified.isTest && !self.call.rules.isDev
        let address = isInert ? "" : Path.address(mail.recipients[0])?.address ?? ""
        var reader = Addressee(message: id, recipient: 0, account: facts.account, address: address)
        reader.list = list
        reader.acceptingCluster = mail.facts.acceptingCluster
        // A click ties the account's suppression list to this sender's domain.
        switch self.policy.sender(try mail.entry?.sender() ?? "", of: self.identified) {
        case .success(let sender): reader.sender = sender
        case .failure(let refusal): throw APIError(refusal, of: [])
        }
        return start + String(buffer: FeedbackTokenWriter(key).sealed(reader))
    }
}

extension APIError {
    private static let repeatedReasonBytesMax = 500

    /// A reason may quote a long text of a template, and the answer repeats it for each entry.
    var shortened: APIError {
        var error = self
        error.reason = self.reason.utf8.prefix(Self.repeatedReasonBytesMax).utf8Text
        return error
    }
}
