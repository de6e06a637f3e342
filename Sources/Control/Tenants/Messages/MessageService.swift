// MessageService.swift - hands whole messages to admission, from HTTP or from the drop folder.
//
// Why       the folder can try again later, as an HTTP client can at another node. So both hear
//           early that this node has no quorum, whereas an SMTP client's message waits.
// See       Injecting, for HTTP; Withdrawals, for scheduled mail.

package import Admission
package import Cluster
package import Directories
package import MailPolicy
import NodeAPI
package import Settings

package final class MessageService: MessageServing {

    let node: NodeAccess
    package let admission: AdmissionService
    let accounts: ClusterAccounts
    let keys: APIKeyDirectory
    let history: HistoryService
    let tokens: ReportTokens
    /// See `TemplateExpansion`.
    let turns = KeyedLock()
    let idempotencyKeysMax: Int

    package init(
        _ node: NodeAccess, _ settings: Settings, admission: AdmissionService,
        accounts: ClusterAccounts, keys: APIKeyDirectory, history: HistoryService,
        tokens: ReportTokens
    ) {
        self.node = node
        self.admission = admission
        self.accounts = accounts
        self.keys = keys
        self.history = history
        self.tokens = tokens
        self.idempotencyKeysMax = settings.admin.maxIdempotencyKeys
    }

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
