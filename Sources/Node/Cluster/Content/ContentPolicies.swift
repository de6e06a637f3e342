// ContentPolicies.swift - says how long, and how much of it, each account's content is kept.
//
// The leader deletes the content of finished messages when its retention ends. If the leader used
// only its own settings, one node without `history.keep_content` would delete everything on winning
// an election. So each member publishes its values, and this type combines them:
// 1. A value from the newest version of the cluster's settings wins.
// 2. Otherwise the largest value of any member applies.
// 3. If a member's values are unknown, rule 2 deletes nothing, since that member may set more.
// 4. If no member sets a time any more, existing content retains the last time. Each member repeats
//    the others' times, so a time survives the removal or reinstallation of its member.
//
// For example, A's file sets 30 days, B's sets 7 days, and C's sets nothing. Content is kept for 30
// days, whichever node leads.
//
// See       NodeRetention; Docs/Internals/Storage.md#whose-settings-delete.

import MailQueue
import NodeAPI
package import Primitives
package import QueueModel
import SMTP

package struct ContentPolicies: Sendable {
    private static let unlimited = Duration.seconds(Int32.max)

    private struct Limit {
        let amount: Int
        /// No member whose settings are unknown can raise the amount.
        let isCertain: Bool
    }

    private let time: Limit
    private let bytes: Limit
    /// Both dictionaries are keyed by the name of an `[[account]]`.
    private var times: [String: Limit] = [:]
    private var sizes: [String: Limit] = [:]
    /// The times that were stated last, and that nobody states now. They admit no new content.
    private var lastTimes: [MemberRetention.Setting: Int] = [:]

    /// - Parameters:
    ///   - version: the newest of the cluster's settings. An older one no longer speaks for them.
    ///   - isComplete: whether `members` has every member.
    init(_ members: [MemberRetention], version: UInt64, isComplete: Bool) {
        func limit(_ setting: MemberRetention.Setting, otherwise: Limit) -> Limit {
            let shared = members.lazy.filter { $0.version == version }
                .compactMap { $0.values[setting] }.first(where: \.isClusters)
            if let shared { return Limit(amount: shared.amount, isCertain: true) }
            let amounts = members.map { $0.values[setting]?.amount ?? otherwise.amount }
            return Limit(amount: amounts.max() ?? otherwise.amount, isCertain: isComplete)
        }
        let noSize = Limit(amount: .max, isCertain: true)
        self.time = limit(.keepContent, otherwise: Limit(amount: 0, isCertain: false))
        let size = limit(.contentSize, otherwise: noSize)
        // The default size must not replace a larger size whose member has left.
        let isSizeStated = members.contains { $0.statedSize != nil }
        let lastSize = isSizeStated ? nil : members.compactMap { $0.inherited[.contentSize] }.max()
        self.bytes = Limit(amount: max(size.amount, lastSize ?? 0), isCertain: size.isCertain)
        // Each result depends only on its own key, so the order does not matter.
        for setting in Set(members.flatMap(\.values.keys)) {
            if setting == .keepContent(of: setting.account) {
                self.times[setting.account] = limit(setting, otherwise: self.time)
            } else if setting == .contentSize(of: setting.account) {
                self.sizes[setting.account] = limit(setting, otherwise: noSize)
            }
        }
        let stated = MemberRetention.longest(of: members.map(\.statedTimes))
        guard stated[.keepContent] == nil else { return }
        self.lastTimes = MemberRetention.longest(of: members.map(\.inheritedTimes))
            .filter { stated[$0.key] == nil }
    }

    /// The settings that are not applied, because a member's values are unknown.
    var waitingSettings: [String] {
        var names = self.time.isCertain ? [] : [MemberRetention.Setting.keepContent.name]
        if !self.bytes.isCertain { names.append(MemberRetention.Setting.contentSize.name) }
        if (Array(self.times.values) + self.sizes.values).contains(where: { !$0.isCertain }) {
            names.append("the limits in [[account]]")
        }
        return names
    }

    /// The times that apply although nobody states them, such as `history.keep_content = 30d`.
    var unstatedTimes: [String] {
        self.lastTimes.sortedByKey
            .map { "\($0.key.text) = \($0.key.text(ofLimit: $0.value))" }
    }

    /// Above this size of all kept content, the oldest is deleted.
    var bytesMax: Int { self.bytes.isCertain ? self.bytes.amount : .max }

    /// Whether new mail is kept, unless its managed account has a time of its own.
    func keepsContent(of account: AccountID) -> Bool { self.time(of: account).amount > 0 }

    /// Whether `keepsContent` is true for some account for which it is false in `other`.
    func keepsMore(than other: Self) -> Bool {
        let names = Array(self.times.keys) + other.times.keys
        return self.time.amount > 0 && other.time.amount == 0
            || names.map(AccountID.configured).contains {
                self.keepsContent(of: $0) && !other.keepsContent(of: $0)
            }
    }

    /// The limits by which content is deleted. Nothing is kept of a deleted managed account.
    ///
    /// - Parameter row: the managed account that has this name now.
    func policy(of account: AccountID, row: ManagedAccount?) -> ContentPolicy {
        let stated = self.timeOfExisting(account)
        let time = stated.isCertain ? .milliseconds(stated.amount) : Self.unlimited
        guard account.isManaged else {
            let size = self.sizes[account.name]
            return ContentPolicy(
                time: time, bytes: size.flatMap { $0.isCertain ? $0.amount : nil } ?? .max)
        }
        guard let row, row.life == .active, row.id == account else {
            return ContentPolicy(time: .zero)
        }
        return ContentPolicy(
            time: row.options.keepContent ?? time,
            bytes: Int(clamping: row.options.keepContentBytes ?? .max))
    }

    /// How long content can be read. Hiding can be undone, so a time that some member states
    /// applies even while deletion waits for the settings of another member.
    package func readableTime(of account: AccountID, row: ManagedAccount?) -> Duration {
        let time = self.policy(of: account, row: row).time
        let stated = self.timeOfExisting(account).amount
        return time == Self.unlimited && stated > 0 ? .milliseconds(stated) : time
    }

    /// The time for the content that is kept already.
    private func timeOfExisting(_ account: AccountID) -> Limit {
        let limit = self.time(of: account)
        guard account.isManaged || self.times[account.name] == nil else { return limit }
        let own = account.isManaged ? nil : self.lastTimes[.keepContent(of: account.name)]
        guard let last = own ?? self.lastTimes[.keepContent] else { return limit }
        return Limit(amount: last, isCertain: limit.isCertain)
    }

    private func time(of account: AccountID) -> Limit {
        account.isManaged ? self.time : self.times[account.name] ?? self.time
    }
}
