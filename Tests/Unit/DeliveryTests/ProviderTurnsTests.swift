// ProviderTurnsTests.swift - the order of senders and their streams at one provider.

import QueueModel
import Testing

@testable import Delivery

@Suite("Turns at a provider") struct ProviderTurnsTests {
    private enum Mail: CaseIterable { case bulk, code, neighbour }

    private struct Line {
        private var turns = ProviderTurns()
        private var waiting: [(turn: UInt64, mail: Mail)] = []

        mutating func add(_ count: Int, _ mail: Mail) {
            var throttling = Throttling()
            throttling.sender = mail == .neighbour ? 2 : 1
            throttling.isBulk = mail != .code
            for _ in 0..<count {
                let turn = self.turns.take(for: throttling)
                self.waiting.insert((turn, mail), at: self.waiting.count { $0.turn <= turn })
            }
        }

        /// - Parameter refills: a batch of the same kind follows each that leaves.
        @discardableResult
        mutating func serve(_ count: Int, refills: Bool = false) -> [Mail] {
            (0..<count).map { _ in
                let next = self.waiting.removeFirst()
                self.turns.serve(next.turn)
                if refills { self.add(1, next.mail) }
                return next.mail
            }
        }
    }

    @Test(arguments: [0, 7])
    func `a code is next, however much bulk waits`(_ served: Int) {
        var line = Line()
        line.add(100, .bulk)
        line.serve(served)
        line.add(1, .code)
        let next = line.serve(1)
        #expect(next == [.code])
    }

    @Test func `nine of a burst go for each bulk batch`() {
        var line = Line()
        line.add(100, .bulk)
        line.serve(1)
        line.add(45, .code)
        let codes = line.serve(50).count { $0 == .code }
        #expect(codes == 45)
    }

    @Test func `two busy streams starve neither bulk nor a neighbour`() {
        var line = Line()
        for mail in Mail.allCases { line.add(50, mail) }
        line.serve(1000, refills: true)
        let served = line.serve(2100, refills: true)
        let (bulk, neighbour) = (served.count { $0 == .bulk }, served.count { $0 == .neighbour })
        #expect(bulk >= 95 && neighbour >= 950)
    }
}
