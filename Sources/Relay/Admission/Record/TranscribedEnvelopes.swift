// TranscribedEnvelopes.swift - the envelopes by which rules select the transcripts of sessions.

package import MailPolicy
import NodeAPI
package import SMTP

extension AdmissionSession {
    /// The message that was just accepted, with its tags and its stream. See `keepsAccepted`.
    package func takeAccepted() -> (envelope: Envelope, bytes: UInt64)? { self.accepted.take() }

    /// Adds the client's account and key to an envelope that was not accepted.
    package func annotated(_ envelope: Envelope, of client: Principal) -> Envelope {
        var envelope = envelope
        var client = client
        self.policy.identify(&client, among: self.service.accounts)
        self.policy.annotate(&envelope, of: client, limit: nil)
        return envelope
    }
}
