// GapFetcher.swift - decides which peer to ask for the events of a gap, and when they are lost.
//
// Takes     this node's gaps, the other members, answers, time.
// Gives     one request at a time, for the newest gap first.
// Lost      a gap that all members lack. Silent members count as lacking it after `gracePeriod`.
//           Peers are asked again from time to time, so a lost gap may still be filled.

package import Primitives

package struct GapFetcher {
    package static let gracePeriod = Duration.seconds(30)
    package static let answerTime = Duration.seconds(10)
    package static let askAgainTime = Duration.seconds(60)

    package struct Request: Equatable, Sendable {
        package var number: UInt64
        package var peer: NodeName
        package var range: IndexRange
    }

    private struct Wanted {
        var range: IndexRange
        /// When it was found, or last became smaller.
        var since: Instant
        /// When a peer last lacked it, or did not answer.
        var asked: [NodeName: Instant] = [:]
        var lacking: Set<NodeName> = []
        var isLost = false
    }

    /// Ascending.
    private var wanted: [Wanted] = []
    private var pending: (request: Request, sentAt: Instant)?
    private var number: UInt64

    /// - Parameter random: so that a late answer to an earlier process fits no request.
    package init(random: UInt64) { self.number = random }

    package var lost: [IndexRange] { self.wanted.filter(\.isLost).map(\.range) }

    package mutating func use(_ gaps: [IndexRange], at now: Instant) {
        self.wanted = gaps.map { range in
            self.wanted.first { $0.range == range } ?? Wanted(range: range, since: now)
        }
    }

    /// - Parameters:
    ///   - linked: the other members that can be asked now.
    ///   - absent: how many cannot.
    package mutating func next(linked: [NodeName], absent: Int, at now: Instant) -> Request? {
        if let (request, sentAt) = self.pending {
            guard now - sentAt >= Self.answerTime || !linked.contains(request.peer) else {
                return nil
            }
            self.end(request, isLacking: false, at: now)
        }
        for (place, gap) in self.wanted.enumerated() {
            let allLack = absent == 0 && linked.allSatisfy(gap.lacking.contains)
            let isLate =
                now - gap.since >= Self.gracePeriod && linked.allSatisfy { gap.asked[$0] != nil }
            if allLack || isLate { self.wanted[place].isLost = true }
        }
        for gap in self.wanted.reversed() {
            let peer = linked.first { gap.asked[$0].map { now - $0 >= Self.askAgainTime } ?? true }
            guard let peer else { continue }
            self.number &+= 1
            let request = Request(number: self.number, peer: peer, range: gap.range)
            self.pending = (request, now)
            return request
        }
        return nil
    }

    /// Whether this is the answer to the open request.
    package func awaits(_ number: UInt64, from peer: NodeName) -> Bool {
        self.pending?.request.number == number && self.pending?.request.peer == peer
    }

    /// The open request is answered. If the peer had events, call `use` too.
    package mutating func answered(_ number: UInt64, isLacking: Bool, at now: Instant) {
        guard let request = self.pending?.request, request.number == number else { return }
        if isLacking { self.end(request, isLacking: true, at: now) } else { self.pending = nil }
    }

    private mutating func end(_ request: Request, isLacking: Bool, at now: Instant) {
        self.pending = nil
        guard let place = self.wanted.firstIndex(where: { $0.range == request.range }) else {
            return
        }
        self.wanted[place].asked[request.peer] = now
        if isLacking { self.wanted[place].lacking.insert(request.peer) }
    }
}
