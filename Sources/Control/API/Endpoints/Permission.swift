// Permission.swift - what a caller must be allowed, in order to use an endpoint.
//
// Why       a permission names a kind of action and whose data it touches, never a table or an
//           endpoint. So a new endpoint needs no new one, and a role is a set of these.
// See       Docs/Internals/Access.md#endpoints.

package enum Permission: String, CaseIterable, Sendable {
    case open, page, identify, metrics, send
    case readAccount = "read_account"
    case readContent = "read_content"
    case readCluster = "read_cluster"
    case operateAccount = "operate_account"
    case operateCluster = "operate_cluster"
    case manageKeys = "manage_keys"
    case administer, resend, erase
    case liftBounces = "lift_bounces"
    case readKept = "read_kept"

    /// Who has a permission without a key, on a loopback port without `admin.token_file`.
    package enum Audience: Sendable {
        /// Also on a node with a token.
        case anybody
        /// For `send`, this holds only until the relay has an operator's key or single sign-on.
        case localUsers
        /// Root, and the relay's own user.
        case operators
    }

    package var audience: Audience {
        switch self {
        case .open, .page: .anybody
        case .identify, .metrics, .send: .localUsers
        case .readAccount, .readContent, .readCluster, .operateAccount, .operateCluster,
            .manageKeys, .administer, .resend, .erase, .liftBounces, .readKept:
            .operators
        }
    }

    /// For the manual.
    var meaning: String {
        switch self {
        case .open: "Health checks, and the description of this interface."
        case .page: "The files of the [console](../Guides/Console.md). They hold no data."
        case .identify: "Asking for one's own name and permissions."
        case .metrics: "Reading metrics."
        case .send: "Sending mail."
        case .readAccount: "Reading senders' data: envelopes, events and suppressed addresses."
        case .readContent: "Reading the subjects and the content of queued messages."
        case .readKept: "Also reading kept content, and the subjects in the history."
        case .readCluster: "Reading what all senders share: nodes, providers and rules."
        case .operateAccount: "Changing senders' data: queued mail and suppressed addresses."
        case .operateCluster: "Changing what all senders share, in ways that can be undone."
        case .manageKeys: "Making, listing and revoking keys."
        case .administer: "Changing members, settings and users; secrets, backup and recovery."
        case .resend: "Resending a message. Once it has left the queue, only with `read_kept`."
        case .erase: "Exporting erased addresses. Erasing an address, if granted or for `admin`."
        case .liftBounces: "Lifting a suppression that came from bounces."
        }
    }
}
