// MemberRetention+Limits.swift - fills a node's row with the limits of kept content.

import Primitives
import QueueModel
import Settings

extension MemberRetention.Setting {
    static let keepContent = Self("history.keep_content")
    static let contentSize = Self("history.content_size")

    static func keepContent(of account: String) -> Self { Self("keep_content", of: account) }
    static func contentSize(of account: String) -> Self { Self("content_size", of: account) }

    var isContentTime: Bool { self == .keepContent || self == .keepContent(of: self.account) }

    /// Such as `history.keep_content`, or `keep_content of the account shop`.
    var text: String {
        self.account.isEmpty ? self.name : "\(self.name) of the account \(self.account)"
    }
}

extension MemberRetention {
    init(_ settings: Settings, of node: NodeName) {
        self.init(node: node)
        self.hostname = settings.node.hostname
        func add(_ setting: Setting, _ amount: Int?, _ unit: Value.Unit, preset: Int? = nil) {
            guard let amount else { return }
            let isPreset = amount == preset && settings.origins[setting.name] == nil
            self.values[setting] = Value(amount, unit, from: isPreset ? .preset : .file)
        }
        let history = settings.history
        add(.keepContent, Int(history.keepContent.inMilliseconds), .milliseconds, preset: 0)
        add(.contentSize, history.contentBytes, .bytes, preset: Settings().history.contentBytes)
        for account in settings.accounts {
            let time = account.options.keepContent.map { Int($0.inMilliseconds) }
            add(.keepContent(of: account.name), time, .milliseconds)
            add(.contentSize(of: account.name), account.options.keepContentBytes, .bytes)
        }
    }

    /// The limits that the settings state, without the defaults.
    var stated: [Setting: Int] {
        self.values.filter { $0.value.source != .preset }.mapValues(\.amount)
    }

    /// The limit that was stated last, or else the value in the settings.
    func limit(_ setting: Setting) -> Int? {
        self.inherited[setting] ?? self.values[setting]?.amount
    }

    /// Takes over the times and the size that the settings no longer state. An account's former
    /// time is forgotten once the general time is stated.
    ///
    /// - Parameter rows: those of members and former members. A member that was down has missed
    ///   changes, so only the rows of the latest version count.
    mutating func inherit(from rows: [Self]) {
        let stated = self.stated
        let latest = rows.map(\.version).max()
        var last: [Setting: Int] = [:]
        for row in rows where row.version == latest || row.predatesSharedLimits {
            last.merge(row.stated, uniquingKeysWith: max)
            last.merge(row.inherited, uniquingKeysWith: max)
        }
        self.inherited = last.filter { setting, amount in
            guard stated[setting] == nil, amount > 0 else { return false }
            return setting.isContentTime ? stated[.keepContent] == nil : setting == .contentSize
        }
    }

    // MARK: Rows of release 0.6.0, in which each node could have limits of its own.

    /// That release also lists settings that do not concern kept content.
    var predatesSharedLimits: Bool { self.values[Setting("history.keep")] != nil }

    /// Whether the settings of both rows have the same limits for kept content.
    func hasSameLimits(as other: Self) -> Bool { self.contentLimits == other.contentLimits }

    private var contentLimits: [Setting: Int] {
        self.values.mapValues(\.amount).filter { setting, _ in
            setting == .keepContent || setting == .contentSize || !setting.account.isEmpty
        }
    }
}
