// NodeErrors.swift - the node's errors as answers of the HTTP interface.

package import API
package import Cluster
import MailPolicy

extension NodeError: APIErrorConvertible {
    package var apiError: APIError {
        switch self {
        case .starting: APIError(.catchingUp, "the node is catching up; try again")
        case .stopping, .refused(.stopping): APIError(.stopping, "the node is drained, or stopping")
        case .noQuorum, .refused(.unavailable), .refused(.repeated):
            APIError(.noQuorum, "the cluster has no quorum")
        case .timedOut, .refused(.timedOut):
            APIError(.timedOut, "timed out; the request may still have taken effect")
        case .refused(.full): APIError(.disk, "a node's disk is full")
        case .refused(.overQuota), .refused(.userLimit): APIError(.quota, "the queue is full")
        case .refused(.accountQuota):
            APIError(
                .accountQuota, "the account has reached its queue quota for this stream",
                retryAfter: .seconds(60))
        case .refused(.tooManyKeys):
            APIError(
                .tooManyKeys,
                "there is no room for more idempotency keys of this sender until some expire; "
                    + "repeated requests and requests without a key still work",
                retryAfter: .seconds(300))
        case .refused(.accountGone): APIError(.noSuchAccount, "the account was deleted")
        case .refused(.accountNotStored):
            APIError(.conflict, "this account is not set up yet; see posthouse cluster status")
        case .refused(.noCopies):
            APIError(.noCopies, "too few nodes can store a copy of the message")
        case .refused(.withheld):
            APIError(
                .withheld,
                "the node lacks the cluster's settings or seal key; see posthouse cluster status")
        case .noSuchMessage: APIError(.noSuchMessage, "no such message in the queue")
        case .bodyUnavailable: APIError(.bodyUnavailable, "the body cannot be read now")
        case .noSuchNode(let name):
            APIError(.noSuchNode, "no node of the cluster is called \(name)")
        case .noSuchProvider(let name):
            APIError(.noSuchProvider, "no provider or domain is named \(name)")
        case .noSuchAccount(let name): APIError(.noSuchAccount, "no account is named \(name)")
        case .keyRevoked: APIError(.unauthorized, "the key is revoked or disabled")
        case .conflict(let reason): APIError(.conflict, reason)
        case .badAddress(let text): .invalid("\(text.debugDescription) is not an address")
        }
    }
}
