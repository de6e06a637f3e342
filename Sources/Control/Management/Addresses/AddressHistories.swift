// AddressHistories.swift - searches the history of each node for the people of an erasure.
//
// An erasure counts the messages that have an address only in Reply-To, and erases the counted ones
// unless they are too many. But the node that takes the request may have no history, may still be
// fetching old events, or may keep events for a shorter time than its peers. That node alone would
// miss a contact form, and would take a support address for unused. So it asks all nodes.
//
// Format    a request has the account and the addresses. An answer has a time in milliseconds (see
//           `AddressSurvey.oldEventsUntil`; 0 for none), and a list of queue ids for each address.
//           An empty answer says that the search has failed.
// See       AddressSearch; Docs/Internals/Storage.md#erasing-an-address.

import Cluster
import History
import Primitives
import QueueModel
import Tenants

extension PeerTopic {
    fileprivate static let replyToSearch = PeerTopic("history-reply-to")
}

extension AddressService {
    private static let peerSearchTime = Duration.seconds(10)
    /// The most ids in one answer. Each address gets an equal share.
    private static let answerIDsMax = 100_000

    /// Adds what the histories of the other nodes have.
    func addPeerHistories(of people: People, to survey: inout AddressSurvey) async throws {
        guard self.node.isClustered else { return }
        var request = ByteWriter()
        request.string(people.account ?? "")
        for person in people.all { request.string(person.address) }
        let answers = await self.node.askMembers(
            .replyToSearch, request.bytes, timeout: Self.peerSearchTime)
        let own = await self.node.state().name
        for (node, answer) in answers where node != own {
            do {
                try survey.add(answer: try answer.get())
            } catch {
                survey.unsearchedNodes.append(node)
            }
        }
    }

    func serveHistorySearches() {
        self.node.serve(.replyToSearch) { request in
            guard await request.node != self.node.state().name else { return [] }
            do {
                return try await self.answer(toSearch: request.bytes)
            } catch {
                return []  // the asking node names this node in its answer
            }
        }
    }

    private func answer(toSearch request: [UInt8]) async throws -> [UInt8] {
        var reader = ByteReader(request)
        let account = try reader.string()
        var people: [Person] = []
        while reader.remaining > 0 { people.append(Person(try reader.string(), account: account)) }
        let found = try await self.search.searchHistory(for: People(people.map(self.scoped)))
        var writer = ByteWriter()
        writer.varint(UInt64(clamping: found.oldEventsUntil?.milliseconds ?? 0))
        for one in found.people {
            let ids = one.byReplyTo.subtracting(one.own).sorted()
                .prefix(Self.answerIDsMax / found.people.count)
            writer.varint(ids.count)
            for id in ids { id.encode(into: &writer) }
        }
        return writer.bytes
    }
}

extension AddressSurvey {
    fileprivate mutating func add(answer: [UInt8]) throws(CodecError) {
        var reader = ByteReader(answer)
        let until = WallTime(milliseconds: Int64(clamping: try reader.varint()))
        if until.milliseconds > 0 { self.oldEventsUntil = max(until, self.oldEventsUntil ?? until) }
        for person in self.findings.indices {
            for _ in 0..<(try reader.count(atMost: PersonalHistory.messagesMax)) {
                self.findings[person].elsewhereByReplyTo.insert(try QueueID(from: &reader))
            }
        }
    }
}
