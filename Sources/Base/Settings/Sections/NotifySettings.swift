// NotifySettings.swift - the table `[notify]`: who is told about grave problems.

import Primitives

extension Settings {
    package struct Notify: SettingsTable {
        package static let addressesMax = 16

        package var url = ""
        package var urlFile = ""
        /// The checked form of `url`, or of the content of `urlFile`.
        package var target: WebURL?
        package var ca = ""
        package var mail: [String] = []
        package var from = ""
        package init() {}

        package var isOn: Bool { self.target != nil || !self.mail.isEmpty }
    }
}

extension Catalogue {
    static let notify = Section<Settings.Notify>(
        name: "notify", storage: .one(\.notify), check: { $0.notify(&$1.notify) },
        text: "Where to send a notification when a serious problem begins or ends; see "
            + "Docs/Guides/Monitoring.md#notifications.",
        keys: notifyKeys,
        synonyms: ["email": "mail", "to": "mail", "webhook": "url", "slack": "url"])

    private static var notifyKeys: [Key<Settings.Notify>] {
        let example = "\"https://chat.example.com/hooks/TOKEN\""
        let addresses = Kind<[String]>.list(
            of: .mailbox, limit: Settings.Notify.addressesMax, name: "list of mailboxes")
        return [
            Key(
                "url", .plain("URL", like: example), \.url,
                "Notifications are posted to this URL, such as an incoming webhook of Slack or "
                    + "Mattermost. The URL is a secret, so prefer url_file."
            ).secret,
            Key(
                "url_file", .file, \.urlFile,
                "A file whose first line is the URL."
            ),
            Key(
                "ca", .file, \.ca,
                "A PEM file with the CA that verifies the server's certificate. If empty, the "
                    + "system's CAs are used."
            ),
            Key(
                "mail", addresses, \.mail,
                "Notifications are mailed to these addresses, bypassing the queue."
            ),
            Key(
                "from", .mailbox, \.from,
                "The sender of notification mail. If empty, delivery.postmaster is used."
            ),
        ]
    }
}

extension Check {
    mutating func notify(_ notify: inout Settings.Notify) {
        self.duplicates(notify.mail, "notify.mail")
        if notify.mail.contains("") {
            self.fault("notify.mail", "an address is empty", "write it like \"ops@example.com\"")
        }
        if !notify.ca.isEmpty { self.pem(notify.ca, "notify.ca", holds: "CERTIFICATE") }
        let hasFile = !notify.urlFile.isEmpty
        let path = hasFile ? "notify.url_file" : "notify.url"
        if hasFile, !notify.url.isEmpty {
            return self.fault(path, "url and url_file both given", "keep url_file")
        }
        let stated = hasFile ? self.secret(notify.urlFile, path, edges: .text) : notify.url
        guard let stated, !stated.isEmpty else { return }
        notify.target = WebURL(stated)
        guard notify.target == nil else { return }
        // The fault does not quote the URL, because the URL is a secret.
        self.fault(
            path, "\(path) has no http or https URL without spaces, # or a user name",
            "write it like https://chat.example.com/hooks/TOKEN")
    }
}
