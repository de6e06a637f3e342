// AccountViewer.swift - the events that an account may see, and how they look to it.
//
// Order     filters are matched against what is shown, so no search can find what is hidden.
// See       Docs/Internals/Access.md.

package import MailQueue
import Primitives
import SMTP

package struct AccountViewer: Hashable, Sendable {
    package let name: String
    /// Tells the account from an earlier one of its name.
    private let since: UInt64

    package init(_ account: KeptAccount) { (self.name, self.since) = (account.name, account.since) }

    /// Nil if the event is not this account's, or is of a copy for the operator.
    package func shown(_ event: Event) -> Event? {
        let (roles, index) = (event.message.roles, event.details.recipient)
        let original = event.original.isEmpty ? nil : event.original
        guard event.message.accountSince == self.since, event.message.account == self.name,
            let address = roles.address(at: index, queued: event.address, original: original)
        else { return nil }
        var shown = event
        (shown.address, shown.node, shown.message.pool) = (address, "", "")
        if roles[index] == .alias { shown.original = "" }
        if !roles.bytes.isEmpty {
            shown.message.recipients = (0..<event.message.recipients).count { roles[$0] != .copy }
        }
        shown.details.facts = Facts()
        for fact in [AttemptFact.tls, .tlsCheck, .dkim, .milliseconds] {
            shown.details.facts[bytes: fact] = event.details.facts[bytes: fact]
        }
        if event.kind == .possibleDuplicate { shown.details.reason = "" }
        if var verdict = event.details.verdict {
            // A deferral without an attempt repeats what a site has said to somebody else.
            let isShared = event.kind == .deferred && event.details.facts.isEmpty
            verdict.reply = verdict.replyForAccount(isOwn: roles[index] == .given && !isShared)
            verdict.remoteHost = nil
            shown.details.verdict = verdict
        }
        return shown
    }
}

/// Whose events a reader wants.
package enum EventOwner: Hashable, Sendable {
    /// An operator asks. The indexes of earlier releases name no account, so only an account that
    /// the cluster keeps is looked up there.
    case named(String, isKept: Bool)
    /// The account itself asks.
    case viewer(AccountViewer)

    var name: String {
        switch self {
        case .named(let name, _): name
        case .viewer(let viewer): viewer.name
        }
    }

    /// A key that all its events have.
    var key: UInt64? {
        switch self {
        case .named(let name, let isKept): isKept ? SearchKey.ofAccount(name) : nil
        case .viewer(let viewer): SearchKey.ofAccount(viewer.name)
        }
    }

    /// The event as the reader will see it; nil if it is another's.
    func shown(_ event: Event) -> Event? {
        switch self {
        case .named(let name, _): event.message.account.lowercased() == name ? event : nil
        case .viewer(let viewer): viewer.shown(event)
        }
    }
}
