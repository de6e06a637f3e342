// StatedAccess.swift - says whom one version of the settings lets in, and who is new since another.
//
// A rollback replaces all settings of the commands. For example, version 4 changes a limit, and
// version 5 removes a network. Going back to version 3 for the limit also reopens that network.
//
// Takes     stored versions alone, so every node gives the same answer, even one that cannot load
//           them.
// Never     a secret, or a part or hash of one, in a sentence.
// See       EndedAccess, which adds what only the cluster's rows can tell.

import MemoryFiles
package import Primitives
package import Settings

package struct StatedAccess: Sendable {
    private let bundle: SettingsBundle
    private let settings: Settings
    private let rules: AccessRuleEntries
    package let keys: [(key: Settings.APIKey, token: HashedToken)]

    package var accounts: [Settings.Account] { self.settings.accounts }

    /// - Parameter other: the version that this one is compared with. The files may have 200,000
    ///   access rules, which are not read if both versions have the same files.
    package init(_ bundle: SettingsBundle, beside other: SettingsBundle) throws(SettingsFaults) {
        var read = bundle
        if bundle.parts == other.parts { read.parts = bundle.parts?.removing(["access"]) }
        let open = try OpenParts(read)
        self.bundle = bundle
        self.settings = open.reading.settings
        self.rules = AccessRuleEntries(self.settings.access, content: open.content(ofFile:))
        self.keys = self.settings.apiKeys.compactMap { key in
            open.content(ofFile: key.tokenFile).flatMap(TokenFile.token).map { (key, $0) }
        }
    }

    /// One sentence for each network, group, archive address and entry of an access rule.
    package func added(since old: Self) -> [String] {
        let clients = SettingsDifference(from: old.bundle, to: self.bundle).newClients
        let (before, after) = (old.settings.sso, self.settings.sso)
        let proxies = after.proxies.filter { !before.proxies.contains($0) }
        let groups = after.roles.byName.filter { before.roles[$0.key] != $0.value }
        let archives = Set(old.settings.copies.flatMap(\.bcc))
        let copies = self.settings.copies.flatMap(\.bcc).filter { !archives.contains($0) }
        let sentences: [[String]] = [
            clients, proxies.map { "\($0) may sign people in as a proxy" },
            groups.map { "the group \($0.key) gets the role \($0.value)" },
            copies.map { "\($0) gets copies of mail" }, self.rules.added(since: old.rules),
        ]
        return Array(sentences.joined()).withoutDuplicates
    }
}

extension SettingsBundle {
    /// The users of `relay.users`, in whichever part that key is.
    package var usersFile: UserFile {
        let stored = self.commands.flatMap { self.storedFile($0.settings.relay.users) }
        // Loading the bundle reports a faulty file.
        return (try? UserFile(saved: stored ?? self.parts?.usersFile?.content ?? [])) ?? UserFile()
    }

    /// The keys whose token files a request brings along. It refers to all others by their names.
    ///
    /// - Parameter request: the bundle from which this one was completed.
    package func keys(sentIn request: SettingsBundle) -> [(key: Settings.APIKey, tokenID: String)] {
        (self.commands?.settings.apiKeys ?? []).compactMap { key in
            request.storedFile(key.tokenFile).flatMap(TokenFile.token).map { (key, $0.id) }
        }
    }

    /// - Parameter reference: "cluster:NAME".
    private func storedFile(_ reference: String) -> [UInt8]? {
        self.files[String(reference.dropFirst(MemoryFile.prefix.count))]
    }
}

/// The entries of the access rules. Rules that differ only in their first list count as one.
private struct AccessRuleEntries {
    /// A rule without the entries of its first list.
    private struct Frame: Hashable {
        var rule: Settings.Access
        /// What the first list names, such as "client".
        var noun: String
        var otherLists: [String: [String]]
    }

    private var frames: [Frame] = []
    private var entries: [Frame: [String]] = [:]

    init(_ rules: [Settings.Access], content: (String) -> [UInt8]?) {
        for rule in rules {
            let table: [String]? = rule.clientsTable.map { ["of the table \($0)"] }
            let all: [(noun: String, entries: [String]?)] = [
                ("client", rule.clients.texts(content) ?? table),
                ("user", rule.users.texts(content)), ("sender", rule.from.texts(content)),
                ("recipient", rule.to.texts(content)),
            ]
            let lists = all.compactMap { list in list.entries.map { (list.noun, $0) } }
            // A refusal of senders or recipients alone has ended nobody's access.
            guard rule.action == .accept || all[0].entries != nil || all[1].entries != nil else {
                continue
            }
            var rest = rule
            (rest.clients, rest.users) = (PatternList(), PatternList())
            (rest.from, rest.to) = (PatternList(), PatternList())
            (rest.reply, rest.place) = (nil, "")
            let (noun, own) = lists.first ?? ("client", ["*"])
            let others = Dictionary(uniqueKeysWithValues: Array(lists.dropFirst()))
            let frame = Frame(rule: rest, noun: noun, otherLists: others)
            if self.entries[frame] == nil { self.frames.append(frame) }
            self.entries[frame, default: []] += own
        }
    }

    func added(since old: Self) -> [String] {
        self.subjects(beyond: old, accepting: true).map { "an access rule accepts \($0)" }
            + old.subjects(beyond: self, accepting: false).map {
                "an access rule no longer stops \($0)"
            }
    }

    /// What these rules match, and the other rules do not.
    private func subjects(beyond other: Self, accepting: Bool) -> [String] {
        self.frames.filter { ($0.rule.action == .accept) == accepting }.flatMap { frame in
            let (own, theirs) = (self.entries[frame] ?? [], other.entries[frame] ?? [])
            let (ownSet, theirSet) = (Set(own), Set(theirs))
            let members = own.filter { !$0.hasPrefix("!") && !theirSet.contains($0) }
            let exceptions = theirs.filter { $0.hasPrefix("!") && !ownSet.contains($0) }
            let names = members + exceptions.map { String($0.dropFirst()) }
            return names.map { $0 == "*" ? "any \(frame.noun)" : "the \(frame.noun) \($0)" }
        }
    }
}

extension PatternList {
    /// The entries with those of the file, or nil if the list is not stated.
    fileprivate func texts(_ content: (String) -> [UInt8]?) -> [String]? {
        guard self.isStated else { return nil }
        let file = SavedText.readLeniently(content(self.file) ?? [])
        return (self.isOpen ? ["*"] : []) + self.entries.map(\.description)
            + SavedText.entries(of: file, comments: .atWordStart).map(\.text)
    }
}
