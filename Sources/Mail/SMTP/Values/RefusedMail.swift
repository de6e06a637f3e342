// RefusedMail.swift - mail that a known client has offered in vain, on its way to the history.

package struct RefusedMail: Hashable, Sendable {
    /// With the refused recipients. The address is empty if the client had named none yet.
    package var envelope: Envelope
    /// One for each recipient.
    package var replies: [Reply]
    /// See `MessageOrigin`.
    package var client: String
    /// Tells of the client's refusals that are not recorded; usually empty.
    package var note = ""

    package init(_ envelope: Envelope, replies: [Reply], client: String) {
        self.envelope = envelope
        self.replies = replies
        self.client = client
    }
}
