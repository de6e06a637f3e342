// SuppressionList.swift - the lists, entries and edits that `SuppressionService` works with.

import Primitives
import QueueModel
import SMTP
package import Tables

enum SuppressionList: Equatable, Sendable {
    /// The operator's list, in the table of `Suppression`. Its entries stop all mail.
    case global
    /// One account's rows in the table of `AccountSuppression`. The name is in lower case, and the
    /// caller has checked that it may use it. `keyID` names the key that asks, or is empty.
    case account(String, keyID: String)

    /// Empty for the operator's list.
    var accountName: String { if case .account(let name, _) = self { name } else { "" } }
}

struct SuppressionEntry: Equatable, Sendable {
    var address: String
    var scope = SuppressionScope.allMail
    var cause: SuppressionCause
    var reason = ""
    /// In an edit, nil means now. It is never nil in a page.
    var since: WallTime?
    /// Refusals have added it, so a full list may evict it. Only with the cause `bounce`.
    var isAutomatic = false
    /// Nil: never.
    var expires: WallTime?
    /// The import that has added it; 0: none.
    var batch: UInt64 = 0
    /// Narrows an entry for `*`; see `SuppressionScope.mailings`.
    var author: AuthorHash?
}

enum SuppressionEdit: Equatable, Sendable {
    /// The entries share one reason. An existing entry stays, unless refusals have added it.
    case add([SuppressionEntry])
    /// As `add`, but each entry has a reason and a time of its own, as providers export them.
    case addImported([SuppressionEntry])
    /// As `add`, but in an account's list it replaces any existing entry.
    case replace(SuppressionEntry)
    /// Entries of other scopes stay. `allLists` includes the complaints' entries for `*`.
    case remove([String], scope: SuppressionScope = .allMail)
    /// Undoes what refusals have done since then.
    case removeSince(WallTime)

}

struct SuppressionFilter: Sendable {
    var address: String?
    var scope: SuppressionScope?
    /// Only entries that stop mail which has no mark and names no list; one for each address.
    var stopsUnmarkedMail = false
    /// Empty: all.
    var causes: [SuppressionCause] = []
    var since: WallTime?
    var until: WallTime?
    /// The `next` of the page before.
    var after: String?

    func matches(_ entry: SuppressionEntry) -> Bool {
        if let scope, scope.text != entry.scope.text { return false }
        if self.stopsUnmarkedMail, ![.allMail, .unmarked].contains(entry.scope) { return false }
        if let since, let time = entry.since, time < since { return false }
        if let until, let time = entry.since, time > until { return false }
        return self.causes.isEmpty || self.causes.contains(entry.cause)
    }
}

struct SuppressionPage: Sendable {
    /// The entries are sorted by address, then scope. There may be few or none before the end.
    var entries: [SuppressionEntry] = []
    var next: String?
    /// The size of the whole list.
    var total: Int
    var isEnabled = true
}

extension Suppression {
    /// An entry that can end must not replace a lasting one of the same address.
    package var replacement: TableBatch.Condition {
        self.isAutomatic || self.expiry != nil || self.batch != 0 ? .absentOrEvictable : .always
    }
}
