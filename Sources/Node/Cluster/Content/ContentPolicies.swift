// ContentPolicies.swift - says how long, and how much of it, each account's content is kept.
//
// The limits are those of the applied settings, with one addition: removing a line from the
// settings deletes nothing. For example, an operator removes `keep_content = "30d"`. The content of
// new mail is no longer kept, but existing content still expires after 30 days. Only "0s" deletes
// it at once. Likewise, the default size never replaces a larger size that was stated last.
//
// See       RetentionRecorder, which stores the last limits;
//           Docs/Internals/Storage.md#which-limits-delete.

import MailQueue
import NodeAPI
package import Primitives
package import QueueModel
import SMTP
import Settings

package struct ContentPolicies: Sendable {
    private static let unlimited = Duration.seconds(Int32.max)

    /// This node's row, with the limits that its settings state and those that were stated last.
    private let row: MemberRetention
    /// If this is false, the cluster may have wider limits, so the settings delete nothing.
    private let isCertain: Bool

    init(_ row: MemberRetention, isCertain: Bool) {
        self.row = row
        self.isCertain = isCertain
    }

    /// The times that apply although the settings lack them, such as `history.keep_content = 30d`.
    var unstatedTimes: [String] {
        self.row.inherited.filter(\.key.isContentTime).sortedByKey
            .map { "\($0.key.text) = \(Quantity.print(.milliseconds($0.value)))" }
    }

    /// Above this size of all kept content, the oldest is deleted.
    var bytesMax: Int {
        guard self.isCertain, let size = self.row.values[.contentSize] else { return .max }
        return max(size.amount, self.row.inherited[.contentSize] ?? 0)
    }

    /// The limits by which content is deleted. Nothing is kept of a deleted customer.
    ///
    /// - Parameter row: the account that has this name now.
    func policy(of account: AccountID, row: AccountRow?) -> ContentPolicy {
        let time = self.isCertain ? self.time(of: account) : Self.unlimited
        let options = row?.life == .active && row?.id == account ? row?.options : nil
        guard options != nil || !account.isCustomer else { return ContentPolicy(time: .zero) }
        let stated = self.isCertain && !account.isCustomer
        let size = stated ? self.row.values[.contentSize(of: account.name)]?.amount : nil
        return ContentPolicy(
            time: options?.keepContent ?? time, bytes: options?.keepContentBytes ?? size ?? .max)
    }

    /// How long content can be read. Hiding can be undone, so a time applies even while deletion
    /// waits.
    package func readableTime(of account: AccountID, row: AccountRow?) -> Duration {
        let time = self.policy(of: account, row: row).time
        let own = self.time(of: account)
        return time == Self.unlimited && own > .zero ? own : time
    }

    /// The time that the settings give to the content that is kept already.
    private func time(of account: AccountID) -> Duration {
        let own = account.isCustomer ? nil : self.row.limit(.keepContent(of: account.name))
        return .milliseconds(own ?? self.row.limit(.keepContent) ?? 0)
    }
}
