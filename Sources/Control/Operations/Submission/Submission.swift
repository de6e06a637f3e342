// Submission.swift - hands whole messages from the drop folder to admission.
//
// Why       the folder can try again later, as an HTTP client can at another node. So both hear
//           early that this node has no quorum, whereas an SMTP client's message waits.

package import Admission
package import Cluster
package import MailPolicy
import NodeAPI

extension OperatorService {
    /// Why every message would be refused now, or nil.
    package var obstacle: IntakeRefusal? { self.admission.intake.obstacle }

    /// Returns once the message is durably accepted, or refused.
    package func submit(
        _ message: WholeMessage, of principal: Principal
    ) async throws(NodeError) -> AdmissionOutcome {
        if self.obstacle == nil { try await self.node.awaitQuorum() }
        return await self.admission.admit(message, of: principal)
    }
}
