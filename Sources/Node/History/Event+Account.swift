// Event+Account.swift - selects and redacts the events that an account may see.
//
// A stored event contains details that belong to the operator or to other customers. `shown(to:)`
// omits the events of other accounts, and those of copies that the operator's rules have added.
// From the remaining events, it removes the node, the pool, the remote host and the target of an
// alias. It also redacts a reply that was given for somebody else's mail.
//
// Filters are matched against the redacted event, so no search can find what is hidden. For
// example, the operator copies all mail to archive@example.com. An account that searches for this
// address finds nothing, and its messages' counts of recipients do not include the copy.
//
// See       Docs/Internals/Access.md.

package import Primitives
package import QueueModel
import SMTP

extension Event {
    /// Returns nil if the event belongs to another account, or to a copy for the operator.
    package func shown(to account: AccountID) -> Event? {
        let (roles, index) = (self.message.roles, self.details.recipient)
        let original = self.original.isEmpty ? nil : self.original
        guard account != .noAccount, self.message.account == account,
            let address = roles.address(at: index, queued: self.address, original: original)
        else { return nil }
        var shown = self
        (shown.address, shown.node, shown.message.pool) = (address, "", "")
        if roles[index] == .alias { shown.original = "" }
        if !roles.bytes.isEmpty {
            shown.message.recipients = (0..<self.message.recipients).count { roles[$0] != .copy }
        }
        shown.details.facts = Facts()
        for fact in [AttemptFact.tls, .tlsCheck, .cipher, .dkim, .milliseconds] {
            shown.details.facts[bytes: fact] = self.details.facts[bytes: fact]
        }
        if self.kind == .possibleDuplicate { shown.details.reason = "" }
        // The account has been told the words of a refusal.
        if var verdict = self.details.verdict, self.kind != .refused {
            // A deferral without an attempt repeats what a provider has said to somebody else.
            let isUnsent = self.details.facts.isEmpty || self.details.facts.has(.unopened)
            let isShared = self.kind == .deferred && isUnsent
            let isRemote = verdict.remoteHost != nil || self.kind == .bounced
            verdict.reply = verdict.replyForAccount(
                isOwn: roles[index] == .given && !isShared,
                isByMX: isRemote && self.details.facts.has(.atMX))
            verdict.remoteHost = nil
            shown.details.verdict = verdict
        }
        return shown
    }

    /// A platform sees each event as the event's account sees it.
    package func shown(within scope: AccountScope) -> Event? {
        guard !scope.isTestOnly || self.message.simulation == .all else { return nil }
        let account = self.message.account
        guard scope.includes(account), self.index > scope.start(of: account) else { return nil }
        return self.shown(to: account)
    }

    /// The event as a reader who wants those of `account` sees it; nil if it is another's.
    ///
    /// - Parameter isConfined: the account itself asks. An operator gets whole events, and those
    ///   of every account that has had the name.
    func selected(for account: AccountID, isConfined: Bool) -> Event? {
        if isConfined { return self.shown(to: account) }
        return self.message.account.name.lowercased() == account.name ? self : nil
    }
}

extension AccountID {
    /// A key that all its events have. The indexes of earlier releases name no account, so only a
    /// customer is looked up there.
    var searchKey: UInt64? { self.customerName.map { SearchKey.ofAccount($0) } }
}
