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
            var present = TableFinder(
                values[entry.key]?.elements ?? [], name: entry.key, self.catalogue)
            for table in tables {
                guard let index = present.position(of: table) else {
                    additions[entry.key, default: []].append(table)
                    continue
                }
                var kept = present.tables[index]
                if let via = table["via"], Self.host(of: via) != Self.host(of: kept["via"]) {
                    // Only SES signs the mail itself, and needs some fields to be unsigned.
                    let leavesSES = Self.isSES(kept["via"]) && !Self.isSES(via)
                    let signing: [String] = leavesSES ? ["sign", "sign_except"] : []
                    kept = .table(
                        kept.entries.filter { !Self.isOfHost($0.key) && !signing.contains($0.key) })
                    if via == .text("refuse") { kept["verify"] = nil }
                    for (key, value) in Self.lastingTLS(of: present.tables[index], changedBy: table)
                    {
                        kept[key] = value
                        notes.append("the route keeps \(key) = \(value.toml) for its new host")
                    }
                }
                present.replace(at: index, with: self.merging(table, into: kept, at: entry.key))
            }
            if !present.tables.isEmpty { values[entry.key] = .list(present.tables) }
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

    /// The names of the lists that the text states, and to which `add` adds.
    package var additiveLists: [String] {
        let names = self.values.entries.flatMap { table in
            table.value.entries.map { "\(table.key).\($0.key)" }
        }
        return names.filter { self.catalogue.keys[$0]?.isAdditive == true }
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
                let preset = self.replacedDefaults.contains(path.name) ? nil : key.preset
                let old = (result[entry.key] ?? preset.flatMap(RawNode.init(toml:)))?.elements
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

    /// Returns the domains that none of this fragment's rules names or expressly refuses.
    package func unnamed(_ domains: [String]) -> [String] {
        guard !domains.isEmpty else { return [] }
        let rules = Catalogue.all.filter { ["route", "access", "alias"].contains($0.name) }.flatMap
        { section in
            (self.values[section.name]?.elements ?? []).map { RuleScope($0, section) }
        }
        return RuleScope.domains(domains, unnamedBy: rules)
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
