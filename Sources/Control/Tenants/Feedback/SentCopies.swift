// SentCopies.swift - looks up mail that has left, and commits what has happened to it since.
//
// Never     calls a message unknown because this node is behind, or while a peer may have it.
// See       MailQueue's LateEvent; Docs/Internals/History.md#reports.

package import Cluster
import Feedback
import History
import Networking
package import Primitives
package import QueueModel
import SMTP

extension FeedbackService {
    /// How long a report waits for the outcome of the attempt that has caused it.
    private static let outcomeTimeout = Duration.seconds(3)

    /// `copy` with all that the history has of it; unchanged if that cannot be read now.
    ///
    /// - Parameter time: its message was accepted no later, if that is known.
    package func complete(_ copy: SentCopy, sentAround time: WallTime? = nil) async -> SentCopy {
        let isSame: @Sendable (Event) -> Bool = {
            $0.address == copy.address && $0.message.account == copy.account
        }
        do {
            return try await self.lookUp(copy, sentAround: time, where: isSame) ?? copy
        } catch {
            return copy  // the reader's wish matters more than the event's details
        }
    }

    /// Returns once the event and its consequence are committed; false if that was so before.
    @discardableResult
    package func commit(_ event: LateEvent) async throws(NodeError) -> Bool {
        let result = try await self.node.propose(.lateEvent(event))
        guard result == .done || result == .refused(.repeated) else {
            throw await self.node.error(for: result)
        }
        // Other nodes may have leased mail to this reader.
        if event.kind != .bounced { await self.node.waitUntilPeersApply() }
        return result == .done
    }

    /// Nil if the history is off, or no node has the message any more.
    ///
    /// - Parameter isSame: tells the message from others that had its id before a recovery.
    func lookUp(
        _ copy: SentCopy, sentAround time: WallTime?,
        where isSame: @escaping @Sendable (Event) -> Bool
    ) async throws(HistoryFailure) -> SentCopy? {
        guard self.node.history != nil else { return nil }
        let (end, latest) = (
            SystemClock.bootTime() + Self.outcomeTimeout, time.map { $0 + .seconds(1) }
        )
        var isCurrent = false
        while true {
            let (events, gaps) = try await self.history.ask { store throws(HistoryFault) in
                let events = try store.events(of: copy.id, recipient: copy.recipient) {
                    if let latest, $0.message.acceptedAt > latest { return false }
                    return isSame($0)
                }
                return (events, events.isEmpty ? store.gaps : [])
            }
            let hasEnded = events.contains { $0.kind.isFinal }
            if hasEnded || !events.isEmpty && SystemClock.bootTime() >= end {
                return copy.completed(by: events)
            }
            if !isCurrent {
                // One token can cause any number of lookups, so they share their barrier.
                guard await self.node.sharedReadBarrier() else { throw .catchingUp }
                isCurrent = true
            } else if events.isEmpty {
                let lost = await self.node.state().lostEvents
                let mayHaveIt = gaps.contains { gap in
                    !lost.contains { $0.contains(gap.range) }
                        && (gap.until.flatMap { until in time.map { until >= $0 } } ?? true)
                }
                if mayHaveIt { throw .catchingUp }
                return nil
            } else {
                // A fast host bounces before its 250 is committed, and `delivered` must come first.
                do { try await self.node.pause() } catch { throw .stopping }
            }
        }
    }
}

extension SentCopy {
    /// What a token and its header field tell without the history.
    init(_ token: ReportToken, _ known: Addressee?) {
        let unknown = Addressee(
            message: token.message, recipient: token.recipient, account: .noAccount, address: "")
        self.init(known ?? unknown, reference: token.reference)
        self.deliveredAt = token.issuedAt
    }

    /// - Parameter events: the newest first; at least one.
    fileprivate func completed(by events: [Event]) -> SentCopy {
        var copy = self
        let event = events[events.count - 1]
        (copy.address, copy.original, copy.sender) = (event.address, event.original, event.sender)
        (copy.messageID, copy.message) = (event.messageID, event.message)
        copy.sequence = events.map(\.details.sequence).max() ?? 0
        copy.deliveredAt = event.time
        for fact in [AttemptFact.provider, .source, .publicAddress, .atMX] {
            copy.attempt[bytes: fact] = event.details.facts[bytes: fact]
        }
        return copy
    }
}
