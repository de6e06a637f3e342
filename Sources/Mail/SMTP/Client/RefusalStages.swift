// RefusalStages.swift - which command each refusal of a transaction has answered.

package struct RefusalStages: Equatable, Sendable {
    /// The stage of the refusal that holds for all recipients without one of their own.
    private var shared = ClientStage.mail
    /// The recipients whose own RCPT was refused.
    private var own: Set<Int> = []

    /// The command that the recipient's refusal has answered.
    package subscript(recipient: Int) -> ClientStage {
        self.own.contains(recipient) ? .recipient : self.shared
    }

    /// Whether the recipient's refusal has answered its own RCPT.
    package func isOwn(_ recipient: Int) -> Bool { self.own.contains(recipient) }

    /// Call with each refusal, before the transaction has seen it.
    mutating func note(refusalIn transaction: borrowing ClientTransaction) {
        // Once MAIL or DATA is refused, later replies decide nothing.
        guard transaction.whole == nil else { return }
        if case .recipient(let index) = transaction.step { self.own.insert(index) }
        self.shared = transaction.stage
    }
}
