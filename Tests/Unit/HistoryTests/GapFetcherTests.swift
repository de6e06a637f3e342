// GapFetcherTests.swift - whom a node asks for missing events, and when it gives up.

import History
import Primitives
import Testing

@Suite("Fetching gaps") struct GapFetcherTests {
    private let gaps = [IndexRange(after: 0, last: 10), IndexRange(after: 20, last: 30)]

    @Test func `a gap is lost only when every member lacks it`() {
        var fetcher = GapFetcher(random: 0)
        fetcher.use(self.gaps, at: .zero)
        var asked: [String] = []
        while let request = fetcher.next(linked: ["b", "c"], absent: 0, at: .zero) {
            asked.append("\(request.peer) \(request.range.last) \(fetcher.lost.count)")
            let second = fetcher.next(linked: ["b", "c"], absent: 0, at: .zero)
            #expect(second == nil && !fetcher.awaits(request.number, from: "d"))
            fetcher.answered(request.number, isLacking: true, at: .zero)
        }
        #expect(asked == ["b 30 0", "c 30 0", "b 10 1", "c 10 1"] && fetcher.lost == self.gaps)
    }

    @Test func `silent and absent members are waited for, and asked again later`() {
        var fetcher = GapFetcher(random: 0)
        fetcher.use([self.gaps[0]], at: .zero)
        var steps: [String] = []
        for time in [
            .zero, GapFetcher.answerTime, GapFetcher.gracePeriod,
            GapFetcher.answerTime + GapFetcher.askAgainTime,
        ] {
            let request = fetcher.next(linked: ["b"], absent: 1, at: Instant.zero + time)
            steps.append("\(request?.peer ?? "-") \(fetcher.lost.count)")
        }
        #expect(steps == ["b 0", "- 0", "- 1", "b 1"])
    }
}
