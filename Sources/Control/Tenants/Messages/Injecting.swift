// Injecting.swift - queues messages from HTTP requests, at most once for each idempotency key.
//
// A client that gets no response cannot know whether its message was queued. It can repeat the
// request at any node with the same idempotency key. The replicated queue stores the key in the log
// entry that queues the message, and refuses a second message with that key.
//
// 1. `inject` looks the key up. So a repeated request stores no body, and gets its original queue
//    id even while new mail is refused.
// 2. A message with an unused key goes through admission.
// 3. After a refusal, the key is looked up again. For example, a request and its retry reach two
//    nodes at once, and both pass step 1. The queue refuses the later message. Its node now finds
//    the key, and returns the queue id of the earlier message.
//
// In a batch, each message's key consists of the request's key and the message's index. Before a
// batch queues anything, the node catches up with the leader and looks up all 1,000 possible
// indexes, to detect a list that has changed since the first request. Each step visits another
// thread once, however many messages there are.
//
// See       IdempotencyKey, NodeCancels (a message with a key is never cancelled).

import API
import Admission
package import Cluster
import Directories
package import HTTPServer
package import MailPolicy
import MailQueue
import Primitives
import QueueModel
import SMTP
import Tables

extension MessageService {
    /// Returns once each message is durably accepted, or refused.
    ///
    /// - Parameter call: the request, which is needed if a message has to be composed.
    package func inject(
        _ batch: [Injection], of principal: Principal, expandingFor call: Call? = nil
    ) async throws(NodeError) -> [InjectionResult] {
        let account = principal.keyAccount.flatMap { self.accounts.row($0) }?.id ?? .noAccount
        // A batch may take long, and each of its messages looks the account up by its name.
        var principal = principal
        principal.expectedAccount = PlatformGrant.current?.account ?? account
        let isTest = principal.isTest
        let keysMax = self.idempotencyKeysMax
        let hashedKey: @Sendable (Injection) -> IdempotencyKey? = {
            $0.hashedKey(keysMax: keysMax, account: account, isTest: isTest)
        }
        let keys = batch.map(hashedKey)
        let (state, answers) = await self.node.inspect { queue, state in
            (state, keys.map { $0.map { queue.records.answer(to: $0, at: state.now) } })
        }
        // A key that release 0.3.0 has stored stands for the request in its written order.
        let ordered = batch.indices.filter {
            answers[$0] == .reused && !batch[$0].hashesOrder
                && (batch[$0].meta != nil || !batch[$0].tags.isEmpty)
        }
        if !ordered.isEmpty {
            var batch = batch
            for index in ordered { batch[index].hashesOrder = true }
            return try await self.inject(batch, of: principal, expandingFor: call)
        }
        var results = [InjectionResult?](repeating: nil, count: batch.count)
        if keys.contains(where: { $0 != nil }) {
            if let error = state.unavailability { throw error }
            results = try await self.results(of: answers, to: keys)
        }
        guard results.contains(where: { $0 == nil }) else { return results.compactMap(\.self) }
        do {
            // See MessageService.
            if !state.hasQuorum, self.obstacle == nil { try await self.node.awaitQuorum() }
            if let index = try await self.firstChange(in: batch, keys, hashedKey) {
                return results.map { $0 ?? .batchChanged(index: index) }
            }
        } catch {
            let known = try await self.lookUp(keys).compactMap(\.self)
            guard known.count == batch.count else { throw error }
            return known
        }
        guard let call else { return try await self.admit(batch, keys, results, of: principal) }
        return try await TemplateExpansion(self, call, principal).run(batch, keys, results)
    }

    /// Admits the messages that have no result yet.
    func admit(
        _ batch: [Injection], _ keys: [IdempotencyKey?], _ known: consuming [InjectionResult?],
        of principal: Principal
    ) async throws(NodeError) -> [InjectionResult] {
        var results = consume known
        let open = batch.indices.filter { results[$0] == nil }
        let messages = open.map { batch[$0].message(with: keys[$0]) }
        let outcomes = await self.admission.admit(messages, of: principal)
        var doubtful = [IdempotencyKey?](repeating: nil, count: batch.count)
        for (index, outcome) in zip(open, outcomes) {
            switch outcome.result {
            case .success(let queueID):
                results[index] = .accepted(queueID, skipped: outcome.skipped)
            case .failure(let refusal):
                results[index] = .refused(refusal, recipients: outcome.refusedRecipients)
                doubtful[index] = keys[index]
            }
        }
        return zip(try await self.lookUp(doubtful), results).compactMap { $0 ?? $1 }
    }

    /// The first index at which the batch's key has queued something else than the batch has now.
    ///
    /// Indexes without a valid message count too. A client that takes a refused message out of its
    /// list moves the next one, which is queued already, to an unused index.
    private func firstChange(
        in batch: [Injection], _ keys: [IdempotencyKey?],
        _ hashedKey: @Sendable (Injection) -> IdempotencyKey?
    ) async throws(NodeError) -> Int? {
        guard var absent = batch.first, absent.key != nil, absent.keyIndex != nil else {
            return nil
        }
        absent.requestHash = 0
        var all = [IdempotencyKey?](repeating: nil, count: BatchRequest.messagesMax)
        for (mail, key) in zip(batch, keys) {
            if let index = mail.keyIndex { all[index] = key }
        }
        for index in all.indices where all[index] == nil {
            absent.keyIndex = index
            all[index] = hashedKey(absent)
        }
        // Another node may have answered the first request just now.
        if self.obstacle == nil { try await self.node.readBarrier() }
        let asked = all.compactMap(\.self)
        return await self.node.peek { queue, now in
            asked.firstIndex { queue.records.answer(to: $0, at: now) == .reused }
        }
    }

    func lookUp(_ keys: [IdempotencyKey?]) async throws(NodeError) -> [InjectionResult?] {
        guard keys.contains(where: { $0 != nil }) else { return keys.map { _ in nil } }
        let answers = await self.node.peek { queue, now in
            keys.map { $0.map { queue.records.answer(to: $0, at: now) } }
        }
        return try await self.results(of: answers, to: keys)
    }

    /// Translates the answers into results. A result is nil if its message may be admitted.
    private func results(
        of answers: [IdempotencyKey.Answer?], to keys: [IdempotencyKey?]
    ) async throws(NodeError) -> [InjectionResult?] {
        var firstExpiry: Duration?
        if answers.contains(.full(wait: nil)) {
            // If the table cannot be read, the client is told the longest wait.
            firstExpiry = try? await self.node.tables.timeToFirstExpiry(in: IdempotencyRow.table)
        }
        var results: [InjectionResult?] = []
        for (answer, key) in zip(answers, keys) {
            switch answer {
            case nil, .unused: results.append(nil)
            case .reused: results.append(.keyReused)
            case .full(let wait):
                results.append(.tooManyKeys(wait: wait ?? firstExpiry ?? IdempotencyKey.lifetime))
            case .queued(let queueID, let hasSkipped):
                var skipped: [Int] = []
                if hasSkipped, let key { skipped = try await self.skippedRecipients(of: key) }
                results.append(.repeated(queueID, skipped: skipped))
            }
        }
        return results
    }

    private func skippedRecipients(of key: IdempotencyKey) async throws(NodeError) -> [Int] {
        let tables = self.node.tables
        let name = OwnedIdempotencyRow.key(key.account ?? "", key.name)
        if let found = try await tables.row(OwnedIdempotencyRow.self, name) {
            return found.row.stored.skipped
        }
        return try await tables.row(AccountIdempotencyRow.self, key.name.key)?.row.skipped ?? []
    }
}
