// PostfixImporter+Policies.swift - `check_policy_service` as a `[[filter]]`.
//
// Standard  Postfix's SMTPD_POLICY_README.

import Settings

extension PostfixImporter {
    /// Listeners that ask a service in the same way share its table.
    func policyFilters(of listeners: [Listener]) -> [PrintedTable] {
        var groups: [(lines: [String], listeners: Set<String>)] = []
        for listener in listeners {
            for use in listener.admission.policies {
                guard let lines = self.keys(of: use, listener.service) else { continue }
                if let place = groups.firstIndex(where: { $0.lines == lines }) {
                    groups[place].listeners.insert(listener.endpoint)
                } else {
                    groups.append((lines, [listener.endpoint]))
                }
            }
        }
        return groups.enumerated().map { number, group in
            var table = PrintedTable("[[filter]]")
            table.set("name", "policy-\(number + 1)")
            table.lines += group.lines
            if group.listeners.count < listeners.count {
                table.set("listeners", group.listeners.sorted())
            }
            return table
        }
    }

    private func keys(of use: PostfixAdmission.PolicyUse, _ service: PostfixService) -> [String]? {
        let item = use.item
        let words = item.unbraced.items.map { $0.unbraced.text.replacing(" = ", with: "=") }
        func option(_ name: String) -> String {
            let own = words.last { $0.hasPrefix("\(name)=") }?.dropFirst(name.count + 1)
            let general = service.parameters["smtpd_policy_service_\(name)"].text
            return (own.map(String.init) ?? general).lowercased()
        }
        let written = words.first ?? ""
        guard let address = self.policySocket(item.with(written[...]), of: service) else {
            self.notes.add(.moreOpen, item, "this policy service's address is not understood")
            return nil
        }
        var table = PrintedTable("")
        table.set("address", address.description)
        table.set("protocol", "policy")
        if use.stage.hasSuffix("data") {
            table.set("stages", [use.stage == "data" ? "data" : "end"])
        }
        if !use.isOnlyIncoming {
            table.lines.append("only_incoming = false")
            table.set("ways_in", ["smtp"])
        }
        // Dovecot's manual uses this name and this port.
        if written.hasSuffix("quota-status") || written.hasSuffix(":12340") {
            table.set("recipients", "mailboxes")
            self.notes.add(.changed, item, "the quota service is asked about an alias's target")
        }
        let action = option("default_action")
        if ["dunno", "ok", "permit"].contains(action) { table.set("on_failure", "accept") }
        if action.hasPrefix("5") || action.hasPrefix("reject") { table.set("on_failure", "reject") }
        self.setTimeout(option("timeout"), of: item, in: &table)
        if option("request_limit") == "1" { table.lines.append("keep_connections = false") }
        if !option("policy_context").isEmpty {
            self.notes.add(.omitted, item, "the policy service gets an empty policy_context")
        }
        return table.lines
    }

    /// A program that spawn(8) ran needs a socket of its own once Postfix is gone.
    private func policySocket(_ line: PostfixLine, of service: PostfixService) -> ServiceAddress? {
        let spawned = self.services.last {
            $0.command == "spawn"
                && ["unix:private/\($0.name)", "inet:\($0.name)"].contains(line.text)
        }
        guard let spawned else { return self.socket(line, of: service) }
        let text = spawned.type == "inet" ? line.text : "unix:/run/\(spawned.name).sock"
        self.notes.add(
            .stopsMail, line,
            "Postfix started this program; let systemd start it at \(text), as "
                + "Docs/Guides/Milters.md#policy-services describes")
        return ServiceAddress(text)
    }
}
