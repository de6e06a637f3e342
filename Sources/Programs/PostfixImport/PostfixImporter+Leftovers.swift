// PostfixImporter+Leftovers.swift - notes on what no setting expresses.

extension PostfixImporter {
    /// smtpd(8) takes these as options, but only cleanup(8) applies them.
    private static let ofCleanup = ["header_checks", "body_checks", "non_smtpd_milters"]

    /// Besides tables, these of main.cf are imported for all mail, whatever a service says.
    private static let ofAllMail = ["always_bcc", "smtp_header_checks", "smtp_bind_address"]

    /// A name that begins so is likely one of Postfix's own, not a variable of the operator.
    private static let families = [
        "smtp_", "smtpd_", "lmtp_", "tls_", "default_", "local_", "virtual_", "relay_", "address_",
        "authorized_", "allow_",
    ]

    /// Call last.
    func noteLeftovers(_ listeners: [Listener]) {
        var idle: [String] = []
        if !listeners.contains(where: \.admission.hasUsers) { idle.append("smtpd_sasl_") }
        if !listeners.contains(where: \.hasTLS) { idle.append("smtpd_tls_") }
        if !self.services.contains(where: { $0.command == "postscreen" }) {
            idle.append("postscreen_")
        }
        for service in self.services where service.command == "smtpd" {
            for name in service.parameters.unused where Self.ofCleanup.contains(name) {
                self.notes.add(.needless, service.parameters[name], "smtpd ignores it")
            }
        }
        let all = [self.main] + self.services.map(\.parameters)
        // Expanding these values finds the variables that they use, so it comes first.
        let unused = all.flatMap { parameters in parameters.unused.map { parameters[$0] } }
        let names = self.files.host.parameters
        for line in unused {
            if idle.contains(where: line.subject.hasPrefix) {
                self.notes.add(.needless, line, "no listener depends on it")
            } else if line.file.hasSuffix("master.cf"), line.text.isEmpty,
                line.subject.hasSuffix("_maps") || Self.ofAllMail.contains(line.subject),
                !self.main[line.subject].text.isEmpty
            {
                self.notes.add(.otherRoute, line, "the value of main.cf holds for this mail too")
            } else if let known = PostfixLeftover.of(line) {
                self.notes.add(known.kind, line, known.text)
            } else if self.main.isReferredTo(line.subject),
                !Self.families.contains(where: line.subject.hasPrefix)
            {
                self.notes.add(.needless, line, "its value counts where it is used")
            } else if names?.contains(line.subject[...]) == false {
                self.notes.add(.needless, line, "Postfix has no such parameter")
            } else {
                self.notes.add(
                    .unknown, line,
                    "the import does not know what it does; look it up with man 5 postconf")
            }
        }
        // A transport that mail takes has a note of its own.
        for service in self.services where service.command == "pipe" {
            self.notes.add(.needless, service.line, "Posthouse runs no external programs")
        }
        for service in self.services where service.command == "spawn" {
            self.notes.add(.omitted, service.line, "Posthouse runs no external programs")
        }
    }
}
