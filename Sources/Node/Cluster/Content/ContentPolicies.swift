// ContentPolicies.swift - says how long, and how much of it, each account's content is kept.

package import MailQueue
package import Primitives
import SMTP
package import Settings

package struct ContentPolicies: Sendable {
    private let usual: Duration
    /// By the name of an `[[account]]`.
    private var stated: [String: ContentPolicy] = [:]

    package init(_ settings: Settings) {
        self.usual = settings.history.keepContent
        for account in settings.accounts {
            self.stated[account.name] = ContentPolicy(
                time: account.keepContent ?? self.usual, bytes: account.contentBytes ?? .max)
        }
    }

    /// Nothing is kept of a managed account that is deleted.
    ///
    /// - Parameter row: the managed account that has this name now.
    package func policy(of account: AccountID, row: ManagedAccount?) -> ContentPolicy {
        guard account.isManaged else {
            return self.stated[account.name] ?? ContentPolicy(time: self.usual)
        }
        guard let row, row.life == .active, row.id == account else {
            return ContentPolicy(time: .zero)
        }
        return ContentPolicy(
            time: row.options.keepContent ?? self.usual,
            bytes: Int(clamping: row.options.keepContentBytes ?? .max))
    }
}
