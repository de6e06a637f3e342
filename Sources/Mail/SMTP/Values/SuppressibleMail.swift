// SuppressibleMail.swift - what decides which suppression entries a message obeys.
//
// See       MailQueue/Tables/Suppression/SuppressionLookup.

package import Primitives

package struct SuppressibleMail: Sendable {
    package var account: AccountID
    /// The envelope's. Empty for a test: it may name any domain, and would read that one's entries.
    package var sender = ""
    package var list: String?
    /// The list's name is that of an SES contact list, a dot and a topic.
    package var hasTopic = false
    package var mark: StreamMark? = .transactional

    /// Mail whose header is not read yet, so that it may turn out to be transactional.
    package init(account: AccountID) { self.account = account }

    package init(_ envelope: Envelope) {
        self.account = envelope.facts.account
        if envelope.simulation != .all { self.sender = envelope.sender }
        self.list = envelope.facts[text: .list]
        self.hasTopic = self.list?.contains(".") == true && envelope.facts.has(.sesList)
        self.mark = envelope.facts.streamMark
    }
}
