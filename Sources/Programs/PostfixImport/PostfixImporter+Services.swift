// PostfixImporter+Services.swift - the milters and the Dovecot that Postfix's SMTP servers ask.
//
// Standard  postconf(5): smtpd_milters, smtpd_sasl_type, smtpd_sasl_path.

import Settings

extension PostfixImporter {
    /// Listeners with the same list of milters share its tables.
    func filters(of listeners: [Listener]) -> [PrintedTable] {
        var groups: [(filters: [[String]], listeners: [String])] = []
        for listener in listeners {
            let parameters = listener.service.parameters
            let filters = parameters["smtpd_milters"].items.compactMap {
                self.filter($0, of: listener.service)
            }
            if let place = groups.firstIndex(where: { $0.filters == filters }) {
                groups[place].listeners.append(listener.endpoint)
            } else {
                groups.append((filters, [listener.endpoint]))
            }
        }
        let pickup = self.services.last { $0.command == "cleanup" && $0.name == "cleanup" }
        let local = self.main["non_smtpd_milters"].items.compactMap { item in
            (pickup ?? listeners.first?.service).flatMap { self.filter(item, of: $0) }
        }
        let isShared = groups.count == 1 && groups[0].filters == local
        if !isShared { groups.append((local, [])) }
        var tables: [PrintedTable] = []
        for group in groups {
            for lines in group.filters {
                var table = PrintedTable("[[filter]]")
                table.set("name", "milter-\(tables.count + 1)")
                table.lines += lines
                if isShared || group.listeners.isEmpty {
                    table.set("ways_in", (isShared ? ["smtp"] : []) + ["sendmail"])
                } else if group.listeners.count < listeners.count {
                    table.set("listeners", group.listeners)
                } else {
                    table.set("ways_in", ["smtp"])
                }
                tables.append(table)
            }
        }
        return tables
    }

    /// - Parameter item: `inet:host:port`, or `{ inet:host:port, name=value, … }`.
    private func filter(_ item: PostfixLine, of service: PostfixService) -> [String]? {
        let parameters = service.parameters
        let words = item.unbraced.with(item.unbraced.text.replacing(" = ", with: "=")[...]).words
        func option(_ name: String) -> String {
            let own = words.last { $0.hasPrefix("\(name)=") }?.dropFirst(name.count + 1)
            let general = parameters["milter_\(name)"].text
            return (own.map(String.init) ?? general).lowercased()
        }
        let written = item.with((words.first ?? "")[...])
        guard let address = self.socket(written, of: service) else {
            self.notes.add(.moreOpen, item, "this milter's address is not understood")
            return nil
        }
        var table = PrintedTable("")
        table.set("address", address.description)
        let action = option("default_action")
        if let known = Settings.Filter.OnFailure(rawValue: action) {
            table.set("on_failure", known.rawValue)
        } else if !action.isEmpty {
            self.notes.add(.changed, item, "if this milter fails, mail gets 451, not \(action)")
        }
        self.setTimeout(option("command_timeout"), of: item, in: &table)
        // The version is negotiated.
        _ = option("protocol")
        return table.lines
    }

    func setTimeout(_ time: String, of item: PostfixLine, in table: inout PrintedTable) {
        if let seconds = Int(time.hasSuffix("s") ? time.dropLast() : time[...]),
            (1...300).contains(seconds)
        {
            table.set("timeout", "\(seconds)s")
        } else if !time.isEmpty {
            self.notes.add(.changed, item, "this filter's timeout is 30s, not \(time)")
        }
    }

    /// Postfix looks for a socket in its queue directory if the path is relative, or in a chroot.
    func socket(_ line: PostfixLine, of service: PostfixService) -> ServiceAddress? {
        if line.text.hasPrefix("inet:") { return ServiceAddress(line.text) }
        let path = line.text.trimmingPrefix("unix:").trimmingPrefix("local:")
        let queue = self.main["queue_directory"].text
        let jailed = queue + "/" + path.trimmingPrefix("/")
        let whole = path.hasPrefix("/") && !service.isChrooted ? String(path) : jailed
        let why = path.hasPrefix("/") && service.isChrooted ? " (Postfix ran in a chroot)" : ""
        // Only Postfix's own user may enter that folder.
        self.notes.add(
            whole.hasPrefix(queue + "/private/") ? .stopsMail : .changed, line,
            "the user posthouse must be able to open \(whole)\(why)")
        return path.contains(":") ? nil : ServiceAddress(whole)
    }

    /// The value of `relay.auth`, if Postfix asks Dovecot and lets its users relay.
    func dovecot(of listeners: [Listener]) -> String? {
        var found: ServiceAddress?
        for listener in listeners {
            let parameters = listener.service.parameters
            let auth = parameters["smtpd_sasl_auth_enable"]
            guard listener.admission.hasUsers else {
                if auth.isYes {
                    self.notes.add(
                        .omitted, auth,
                        "AUTH let nobody relay on the listener \(listener.service.name)")
                }
                continue
            }
            let allowsPlain =
                !parameters["smtpd_tls_auth_only"].isYes
                && !listener.lines.contains {
                    $0.hasPrefix("require_tls") || $0.contains("implicit")
                }
            if !listener.hasTLS || allowsPlain {
                self.notes.add(
                    .stopsMail, listener.service.line,
                    "AUTH requires TLS; name devices without it in plain_auth_clients")
            }
            guard parameters["smtpd_sasl_type"].text.lowercased() == "dovecot",
                let address = self.socket(parameters["smtpd_sasl_path"], of: listener.service),
                found ?? address == address
            else {
                self.notes.add(
                    .stopsMail, auth, "create the users with posthouse user add; set relay.users")
                continue
            }
            found = address
            self.notes.add(
                .changed, auth, "each user is now held to relay.max_messages_per_user_per_hour")
        }
        return found.map { "dovecot:\($0)" }
    }
}
