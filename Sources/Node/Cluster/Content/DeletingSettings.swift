// DeletingSettings.swift - lists the settings by which data is deleted, and compares the members'.
//
// To add    one: give it a line in `init`. The status then names nodes that differ in it.
// Never     lists routes that discard, or webhooks. The status compares those elsewhere.

package import Primitives
import QueueModel
import Settings

/// A setting in which the members differ.
package struct RetentionDifference: Equatable, Sendable {
    package struct Group: Equatable, Sendable {
        /// The value as a settings file has it.
        package let value: String
        package var nodes: [NodeName]
    }

    /// Whose value decides what is deleted.
    package enum Decider: Sendable { case largest, leader, eachNode }

    /// Such as `history.keep`, or `keep_content of the account shop`.
    package let setting: String
    package let decider: Decider
    package let groups: [Group]
}

extension MemberRetention.Setting {
    static let keepContent = Self("history.keep_content")
    static let contentSize = Self("history.content_size")

    static func keepContent(of account: String) -> Self { Self("keep_content", of: account) }
    static func contentSize(of account: String) -> Self { Self("content_size", of: account) }

    var isContentTime: Bool { self == .keepContent || self == .keepContent(of: self.account) }

    /// Such as `history.keep`, or `keep_content of the account shop`.
    var text: String {
        self.account.isEmpty ? self.name : "\(self.name) of the account \(self.account)"
    }

    /// Writes a limit of kept content as a settings file has it.
    func text(ofLimit amount: Int) -> String {
        if self.isContentTime { return Quantity.print(.milliseconds(amount)) }
        return amount == .max ? "not set" : Quantity.print(bytes: amount)
    }

    fileprivate var decider: RetentionDifference.Decider {
        if self == .keepContent || self == .contentSize || !self.account.isEmpty { return .largest }
        return self.name.hasPrefix("history.") ? .eachNode : .leader
    }
}

extension MemberRetention {
    init(_ settings: Settings, of node: NodeName) {
        self.init(node: node)
        self.hostname = settings.node.hostname
        let origins = settings.origins
        let presets: [Setting: Int] = [
            .keepContent: 0, .contentSize: Settings().history.contentBytes,
        ]
        func add(_ setting: Setting, _ amount: Int?, _ unit: Value.Unit) {
            var source = Value.Source.file
            if origins.ofCluster.contains(setting.account.isEmpty ? setting.name : "account") {
                source = .cluster
            } else if amount == presets[setting], origins[setting.name] == nil {
                source = .preset
            }
            self.values[setting] = amount.map { Value($0, unit, from: source) }
        }
        func add(_ setting: Setting, _ time: Duration?) {
            add(setting, time.map { Int($0.inMilliseconds) }, .milliseconds)
        }
        let history = settings.history
        add(.keepContent, history.keepContent)
        add(.contentSize, history.contentBytes, .bytes)
        add(Setting("history.keep"), history.keep)
        add(Setting("history.size"), history.bytes, .bytes)
        add(Setting("history.scrub_within"), history.scrubWithin)
        add(Setting("delivery.expire"), settings.delivery.expire)
        add(Setting("suppression.expire_after"), settings.suppression.expireAfter)
        add(Setting("cluster.forget_after"), settings.cluster?.workerAbsenceMax ?? .zero)
        for account in settings.accounts {
            add(.keepContent(of: account.name), account.keepContent)
            add(.contentSize(of: account.name), account.contentBytes, .bytes)
        }
    }

    /// The times for kept content that the node's files or the cluster's settings state.
    var statedTimes: [Setting: Int] {
        self.values.filter { $0.key.isContentTime && $0.value.source != .preset }
            .mapValues(\.amount)
    }

    /// The size of all kept content, if the node's files or the cluster's settings state it.
    var statedSize: Int? {
        self.values[.contentSize].flatMap { $0.source == .preset ? nil : $0.amount }
    }

    var inheritedTimes: [Setting: Int] { self.inherited.filter(\.key.isContentTime) }

    static func longest(of lists: [[Setting: Int]]) -> [Setting: Int] {
        lists.reduce(into: [:]) { $0.merge($1) { max($0, $1) } }
    }

    /// Records the times and the size that other members state, so that these limits outlive those
    /// members. A time that no member states any more is forgotten once the general time is stated.
    ///
    /// - Parameters:
    ///   - others: the other members.
    ///   - earlier: the stored rows, which may include former members and this node's last run.
    mutating func inherit(from others: [Self], earlier: [Self]) {
        let own = self.statedTimes
        var times = Self.longest(of: [own] + others.map(\.statedTimes))
        let all: [Self] = [self] + others + earlier
        if times[.keepContent] == nil {
            let last = Self.longest(of: all.flatMap { [$0.statedTimes, $0.inheritedTimes] })
            times.merge(last) { stated, _ in stated }
        }
        self.inherited = times.filter { $0.value > 0 && own[$0.key] == nil }
        guard self.statedSize == nil else { return }
        self.inherited[.contentSize] =
            others.compactMap(\.statedSize).max()
            ?? all.compactMap { $0.statedSize ?? $0.inherited[.contentSize] }.max()
    }

    /// - Parameter version: the newest of the cluster's settings. A member that runs with an older
    ///   one is left out where the cluster's settings explain its difference.
    static func differences(among members: [Self], version: UInt64) -> [RetentionDifference] {
        Set(members.flatMap(\.values.keys)).sorted().compactMap { setting in
            let isShared = members.contains { $0.values[setting]?.isClusters == true }
            var groups: [RetentionDifference.Group] = []
            for member in members where !isShared || member.version == version {
                let value = member.values[setting]
                // Another release may list other settings.
                if value == nil, setting.account.isEmpty { continue }
                let text = value?.text ?? "not set"
                if let index = groups.firstIndex(where: { $0.value == text }) {
                    groups[index].nodes.append(member.node)
                } else {
                    groups.append(RetentionDifference.Group(value: text, nodes: [member.node]))
                }
            }
            guard groups.count > 1 else { return nil }
            return RetentionDifference(
                setting: setting.text, decider: setting.decider, groups: groups)
        }
    }
}

extension MemberRetention.Value {
    fileprivate var text: String {
        switch self.unit {
        case .milliseconds: Quantity.print(.milliseconds(self.amount))
        case .bytes: Quantity.print(bytes: self.amount)
        }
    }
}
