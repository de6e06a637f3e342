// AccountOptions.swift - an account's choices about reports, suppression and what is kept.
//
// See       Docs/Guides/Accounts.md.

package import Primitives

/// The defaults also hold for mail without an account.
package struct AccountOptions: Hashable, Sendable {
    /// `reports = events`: no bounce or delay notice is mailed.
    package var reportsAsEvents = false
    /// `suppressed = skip`: SMTP accepts a suppressed recipient, and leaves it out.
    package var skipsSuppressed = false
    /// `complaints = all`: a complaint about mail that is not bulk also stops unmarked mail.
    package var complaintsStopAll = false
    /// Nil: as `history.subjects`.
    package var keepsSubjects: Bool?
    /// Nil: as `history.keep_content`. Zero keeps none.
    package var keepContent: Duration?
    /// Nil: only the cluster's limit holds.
    package var keepContentBytes: UInt64?

    package init() {}

    /// `apply` cannot read the settings, so the mail of an `[[account]]` carries what it needs.
    package init(carriedIn facts: Facts<MessageFact>) {
        let bits = facts[number: .accountOptions] ?? 0
        self.reportsAsEvents = bits & 1 != 0
        self.complaintsStopAll = bits & 2 != 0
    }

    package func carry(in facts: inout Facts<MessageFact>) {
        let bits: UInt64 = (self.reportsAsEvents ? 1 : 0) | (self.complaintsStopAll ? 2 : 0)
        facts[number: .accountOptions] = bits == 0 ? nil : bits
    }
}
