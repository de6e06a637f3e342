// Customer.swift - the demo's three accounts, and what each sends in which second.
//
// Never     depends on --load, or counts in the ledger: some of this mail is meant to fail.

import Primitives

enum Customer: String, CaseIterable, Sendable {
    /// Receipts, and an invoice that meets a full mailbox.
    case shop
    /// A newsletter in bursts, which one provider slows and another blocks.
    case gazette
    /// A bought list, which the brake stops.
    case club

    /// The newsletter comes out again after so many seconds.
    private static let period = 180

    var domain: String { "\(self.rawValue).example" }

    /// For `account create`.
    var options: [String] {
        switch self {
        case .shop: ["--priority", "high"]
        case .gazette: ["--priority", "low", "--pool", "news", "--max-queued-messages", "2000"]
        case .club: ["--pool", "fresh", "--max-queued-messages", "500"]
        }
    }

    /// The messages for `POST /v1/messages/batch`.
    ///
    /// - Parameter second: since the load began.
    func letters(at second: Int) -> [JSON] {
        let (round, moment) = second.quotientAndRemainder(dividingBy: Self.period)
        switch self {
        case .shop:
            let receipts = (2 * second..<2 * second + 2).map { number in
                let to = Cast.reader(number, exists: number % 67 != 10)
                return self.letter(to: to, "Your order \(10_000 + number)", tag: "receipt")
            }
            guard second == 1 else { return receipts }
            return receipts + [self.letter(to: Cast.fullMailbox, "Invoice 4711", tag: "invoice")]
        case .gazette:
            guard (5..<45).contains(moment) else { return [] }
            let readers = (16 * moment..<16 * moment + 16).map {
                Cast.reader($0, exists: $0 % 101 != 0)
            }
            return (readers + (second == 5 ? [Cast.complainer] : [])).map {
                self.letter(to: $0, "The week in brief, no. \(212 + round)", tag: "weekly")
            }
        case .club:
            guard round == 0, (22..<32).contains(moment) else { return [] }
            return (20 * moment..<20 * moment + 20).map {
                self.letter(to: Cast.reader($0, exists: $0 % 3 != 0), "Join us", tag: "campaign")
            }
        }
    }

    private func letter(to: String, _ subject: String, tag: String) -> JSON {
        let text = "\(subject)\n\nPosthouse's demo has made this mail up.\n"
        return [
            "from": .text("hello@\(self.domain)"), "to": .text(to), "subject": .text(subject),
            "text": .text(text), "tags": .list([.text(tag)]),
            "list": self == .shop ? .null : .text(tag),
            "headers": [DemoMark.field: .text(DemoMark.scenery)],
        ]
    }
}
