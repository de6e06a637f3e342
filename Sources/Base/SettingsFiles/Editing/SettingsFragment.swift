// SettingsFragment.swift - merges a few lines of TOML into the cluster's settings: `config add`.
//
// A fragment's keys replace earlier values, some lists grow, and `RuleScope` places its rules. A
// repeated table that the settings already have is updated, so adding twice changes nothing.

package import Settings

extension SettingsText {
    /// - Parameters:
    ///   - name: of the fragment's file, for faults.
    ///   - folder: the absolute path from which the fragment's relative paths are resolved.
    /// - Returns: notes about the order of the added rules, and about the TLS that routes keep.
    @discardableResult
    package mutating func add(_ text: String, name: String, folder: String) throws(SettingsFaults)
        -> [String]
    {
        var fragment = try SettingsText(SettingsHeading.removed(from: text), name: name)
        fragment.change(to: self.resolvingFiles(fragment.values, at: "", in: folder))
        try self.check(text, name: name)
        let excerpts = fragment.excerpts
        var values = self.values
        var additions: [String: [RawNode]] = [:]
        var notes: [String] = []
        for entry in fragment.values.entries {
            guard case .list(let tables) = entry.value else {
                values[entry.key] = self.merging(
                    entry.value, into: values[entry.key], at: entry.key)
                continue
            }
            var present = values[entry.key]?.elements ?? []
            for table in tables {
                guard let index = present.firstIndex(where: { self.isSame($0, table, entry.key) })
                else {
                    additions[entry.key, default: []].append(table)
                    continue
                }
                var kept = present[index]
                if let via = table["via"], Self.host(of: via) != Self.host(of: kept["via"]) {
                    // Only SES signs the mail itself, and needs some fields to be unsigned.
                    let leavesSES = Self.isSES(kept["via"]) && !Self.isSES(via)
                    let signing: [String] = leavesSES ? ["sign", "sign_except"] : []
                    kept = .table(
                        kept.entries.filter { !Self.isOfHost($0.key) && !signing.contains($0.key) })
                    if via == .text("refuse") { kept["verify"] = nil }
                    for (key, value) in Self.lastingTLS(of: present[index], changedBy: table) {
                        kept[key] = value
                        notes.append("the route keeps \(key) = \(value.toml) for its new host")
                    }
                }
                present[index] = self.merging(table, into: kept, at: entry.key)
            }
            if !present.isEmpty { values[entry.key] = .list(present) }
        }
        // In two steps, so that the rewriter does not take an insertion for a change.
        self.change(to: values, excerpts: excerpts)
        for (name, tables) in additions.sorted(by: { $0.key < $1.key }) {
            guard let section = self.catalogue.sections[name] else { continue }
            values[name] = .list(
                RuleScope.place(tables, among: values[name]?.elements ?? [], section, notes: &notes)
            )
        }
        self.change(to: values, excerpts: excerpts)
        self.copyComments(from: fragment)
        return notes
    }

    /// The keys by which a route still requires TLS after a change of its host. A permission such
    /// as `tls = "none"` was given for the old host, and ends with it.
    private static func lastingTLS(of route: RawNode, changedBy change: RawNode)
        -> [(key: String, value: RawNode)]
    {
        guard change["tls"] == nil, change["ca"] == nil, case .text(let via)? = change["via"],
            var new = Settings.Route().leading(to: via, reply: nil)
        else { return [] }
        let isRemote = new.connects && new.socket == nil || new.posting.isExposed
        // These take no `tls`. The key stays so that they are refused until the change states it.
        let takesNoTLS = new.isDirect || new.posting.isExposed
        if takesNoTLS, route["moves_keep_tls"] == .flag(false) { return [] }
        if let ca = route["ca"], isRemote || new.scheme == .https { return [("ca", ca)] }
        guard isRemote, let tls = route["tls"], tls == .text("encrypt") || tls == .text("verify")
        else { return [] }
        // The old host's exemption from verification must not expose credentials to the new one.
        let credentials: [RawNode?] = [change["user"], change["certificate"], route["certificate"]]
        new.user = credentials.compactMap { $0?.toml }.joined()
        new.protectCredentials()
        return [("tls", new.tls == .verify ? .text("verify") : tls)]
    }

    private static func isSES(_ via: RawNode?) -> Bool {
        guard let host = Self.host(of: via) else { return false }
        return host.hasPrefix("email-smtp") && host.hasSuffix(".amazonaws.com")
    }

    /// A new table has brought its comments along. A comment inside a list stays with its entry.
    /// Each other comment goes above the line that now has its key.
    private mutating func copyComments(from fragment: SettingsText) {
        let present = Set(Self.comments(in: self.maskingCommentedSecrets()))
        let source = TextOutline(fragment.maskingCommentedSecrets())
        var ofKeys: [(path: [PathStep], comment: String)] = []
        for range in Self.commentRanges(in: source.bytes)
        where !present.contains(source.text(range)) {
            guard let item = source.assignment(near: range.lowerBound) else { continue }
            var path = item.path
            if let name = path[0].key, path.count > 1, path[1].key == nil {
                let table = fragment.values[Array(path[..<2])] ?? .table([])
                let tables = self.values[name]?.elements ?? []
                path[1] = .index(tables.firstIndex { self.isSame($0, table, name) } ?? 0)
            }
            if let entry = source.entry(near: range.lowerBound, in: item),
                self.place(source.text(range), at: entry, ofList: path)
            {
                continue
            }
            ofKeys.append((path, source.text(range)))
        }
        let target = TextOutline(self.text)
        var lines: [Int: String] = [:]
        for note in ofKeys {
            var path = note.path
            // A key of an inline table has no line of its own.
            while path.count > 1, target.items(under: path).isEmpty { path.removeLast() }
            let offset = target.items(under: path).first?.lines.lowerBound ?? target.bytes.count
            lines[offset, default: ""] += note.comment + "\n"
        }
        var bytes = target.bytes
        for (offset, text) in lines.sorted(by: { $0.key > $1.key }) {
            bytes.insert(contentsOf: text.utf8, at: offset)
        }
        self.text = String(decoding: bytes, as: UTF8.self)
    }

    /// Writes a comment beside an entry, or above it if the line has a comment already. A list on
    /// one line gets a line for each entry first. Returns false if the entry has no such place.
    private mutating func place(_ comment: String, at entry: RawNode, ofList path: [PathStep])
        -> Bool
    {
        let outline = TextOutline(self.text)
        guard let item = outline.items(under: path).first, item.path == path, !item.isHeader,
            outline.bytes[item.value].first == UInt8(ascii: "[")
        else { return false }
        var list = Array(outline.bytes[item.value])
        func text(_ range: Range<Int>) -> String { String(decoding: list[range], as: UTF8.self) }
        if !list.contains(0x0A) {
            let rows: [String] = TOMLScanner.entries(of: list).map { "    \(text($0.text)),\n" }
            list = Array("[\n\(rows.joined())]".utf8)
        }
        let ranges: [Range<Int>] = TOMLScanner.entries(of: list).map { $0.text }
        guard let found = ranges.first(where: { RawNode(toml: text($0)) == entry }),
            let start = list[..<found.lowerBound].lastIndex(of: 0x0A),
            let end = list[found.upperBound...].firstIndex(of: 0x0A)
        else { return false }
        if list[found.upperBound..<end].contains(UInt8(ascii: "#")) {
            list.insert(contentsOf: "\n    \(comment)".utf8, at: start)
        } else {
            list.insert(contentsOf: " \(comment)".utf8, at: end)
        }
        var bytes = outline.bytes
        bytes.replaceSubrange(item.value, with: list)
        let changed = String(decoding: bytes, as: UTF8.self)
        // Inside a string of several lines, the comment would change a value.
        guard let values = try? RawNode.document(changed),
            self.catalogue.areSame(.table(values), self.values, at: "")
        else { return false }
        self.text = changed
        return true
    }

    /// The cluster's first listener replaces the loopback listener that the package wrote into the
    /// node's file. Adding a port must not close that one, so this copies it into the settings.
    ///
    /// - Parameter address: as TOML, one of `Settings.firstListeners`.
    package mutating func keepFirstListener(at address: String) {
        guard let listeners = self.values["listener"]?.elements, let node = RawNode(toml: address)
        else { return }
        let port = address.drop { $0 != ":" }
        guard !listeners.contains(where: { $0["address"]?.toml.hasSuffix(port) == true }) else {
            return
        }
        var values = self.values
        values["listener"] = .list(listeners + [.table([.init(key: "address", value: node)])])
        self.change(to: values)
    }

    package var hasListeners: Bool { self.values["listener"] != nil }

    /// Reports wrong values with the fragment's own lines. A table may lack a required key, since
    /// the table that it updates has that key.
    private func check(_ text: String, name: String) throws(SettingsFaults) {
        // The caller has reported a fault of syntax already.
        guard let document = try? SettingsParser.document(text, file: nil) else { return }
        let reading = Reading([document], mainFile: name, isLayer: true)
        var faults = reading.faults.filter { !$0.what.hasSuffix(" is missing") }
        if reading.faults.isEmpty {
            faults = WrittenSetting.all(of: reading).filter { $0.owner == .machine }.map {
                $0.place.fault("\($0.name) belongs to one machine", SettingKey.remedyOfMachine)
            }
        }
        guard faults.isEmpty else { throw SettingsFaults(path: name, faults: faults) }
    }

    /// These lists of repeated tables grow too. A client that dropped out of one would escape the
    /// account's limits, or the filter.
    private static let memberLists = [
        "account.users", "account.networks", "account.local_users", "filter.listeners",
    ]

    private func merging(_ table: RawNode, into present: RawNode?, at name: String) -> RawNode {
        var result = present ?? .table([])
        for entry in table.entries {
            let path = [PathStep.key(name), .key(entry.key)]
            var value = entry.value
            let addsMembers = Self.memberLists.contains(path.name) && !value.elements.isEmpty
            if let key = self.catalogue.keys[path.name], key.isAdditive || addsMembers {
                let old = (result[entry.key] ?? key.preset.flatMap(RawNode.init(toml:)))?.elements
                // An entry that the key refuses is kept, so that the reader reports it.
                let spelled = { (node: RawNode) in (try? key.spell(.list([node]))) ?? node.toml }
                let known = Set((old ?? []).map(spelled))
                value = .list((old ?? []) + value.elements.filter { !known.contains(spelled($0)) })
            } else if case .table = value {
                value = self.merging(value, into: result[entry.key], at: path.name)
            }
            if let rival = self.rival(of: path)?.last?.key, table[rival] == nil {
                result[rival] = nil
            }
            result[entry.key] = value
        }
        return result
    }

    private func isSame(_ present: RawNode, _ table: RawNode, _ name: String) -> Bool {
        if name == "route", present["name"] != nil, table["name"] != nil {
            return self.agree(present, table, "route.name")
        }
        if name == "listener", Self.widens(table, present) { return true }
        if name == "access", self.extends(table, present) { return true }
        let identity = self.catalogue.sections[name]?.identity ?? []
        let isStated = identity.contains { table[$0] != nil }
        let keys = isStated ? identity : self.catalogue.memberNames(present, table, at: name)
        return keys.allSatisfy { self.agree(present, table, "\(name).\($0)") }
    }

    /// A listener on all addresses replaces the plain loopback listener on its port, with which it
    /// would collide. Options that were meant for loopback must not reach other clients this way.
    private static func widens(_ listener: RawNode, _ present: RawNode) -> Bool {
        guard case .text(let address)? = listener["address"], address.hasPrefix("0.0.0.0:"),
            present.entries.allSatisfy({ $0.key == "address" || $0.key == "plain_auth_clients" })
        else { return false }
        return present["address"] == .text(address.replacing("0.0.0.0", with: "127.0.0.1"))
    }

    /// Whether a rule repeats an allowlist with more exceptions. If both stayed, the stored rule
    /// would refuse the added entries.
    private func extends(_ rule: RawNode, _ present: RawNode) -> Bool {
        let changed = self.catalogue.memberNames(present, rule, at: "access").filter {
            $0 != "reply" && !self.agree(present, rule, "access.\($0)")
        }
        guard changed.count == 1, rule["do"] == .text("refuse") || rule["do"] == .text("hold"),
            let old = present[changed[0]]?.elements, let new = rule[changed[0]]?.elements
        else { return false }
        return !old.isEmpty && Set(old).isSubset(of: new)
            && new.allSatisfy { $0.toml.hasPrefix("\"!") }
    }

    /// Whether two tables have the same value for a key. A stored file counts as its path.
    private func agree(_ one: RawNode, _ other: RawNode, _ name: String) -> Bool {
        let key = String(name.split(separator: ".").last ?? "")
        let values = [one[key], other[key]].map { value -> RawNode? in
            guard self.catalogue.keys[name]?.content == .file, case .text(let path) = value else {
                return value
            }
            return .text(String(path.trimmingPrefix("cluster:")))
        }
        return self.catalogue.areSame(values[0], values[1], at: name)
    }

    /// Returns the domains that none of this fragment's rules names or expressly refuses.
    package func unnamed(_ domains: [String]) -> [String] {
        let rules = Catalogue.all.filter { ["route", "access", "alias"].contains($0.name) }.flatMap
        { section in
            (self.values[section.name]?.elements ?? []).map { RuleScope($0, section) }
        }
        return domains.filter { domain in !rules.contains { $0.names(domain) } }
    }

    private func resolvingFiles(_ node: RawNode, at name: String, in folder: String) -> RawNode {
        if let key = self.catalogue.keys[name] {
            return key.content == .file ? Self.resolving(node, in: folder) : node
        }
        if case .list(let nodes) = node {
            return .list(nodes.map { self.resolvingFiles($0, at: name, in: folder) })
        }
        guard case .table(let entries) = node else { return node }
        return .table(
            entries.map { entry in
                let inner = name.isEmpty ? entry.key : "\(name).\(entry.key)"
                return .init(
                    key: entry.key, value: self.resolvingFiles(entry.value, at: inner, in: folder))
            })
    }

    /// The fragment's tables and keys with their comments, for `TextRewriter`.
    private var excerpts: [String: [RawNode: String]] {
        let outline = TextOutline(self.text)
        var excerpts: [String: [RawNode: String]] = [:]
        for entry in self.values.entries {
            let root = [PathStep.key(entry.key)]
            var tables = entry.value.elements.enumerated().map { (root + [.index($0)], $1) }
            if tables.isEmpty { tables = [(root, entry.value)] }
            for (path, table) in tables {
                if outline.items(under: path).first?.isHeader == true {
                    excerpts[path.name, default: [:]][table] = outline.excerpt(path)
                }
                for member in table.entries {
                    let inner = path + [.key(member.key)]
                    guard outline.items(under: inner).first?.isHeader == false else { continue }
                    excerpts[inner.name, default: [:]][member.value] = outline.excerpt(inner)
                }
            }
        }
        return excerpts
    }
}
