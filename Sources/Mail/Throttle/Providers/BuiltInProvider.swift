// BuiltInProvider.swift - built-in facts about the large mailbox providers.
//
// Hardly a provider promises these numbers. They are where the search for the speed begins.
// A new name also belongs in `Settings.Provider.builtInNames`.

package import Settings

package struct BuiltInProvider: Equatable, Sendable {
    /// Where no hard limit is known.
    package static let connectionsMax = 100
    package static let startRate = Settings.Rate(count: 600, per: .seconds(60))

    package var name: String
    package var mx: [String]
    /// Used only where the MX hosts are not known.
    package var domains: [String] = []
    package var connections: Int
    package var mostConnections = BuiltInProvider.connectionsMax
    package var messagesPerConnection: Int?
    /// Published, so never exceeded.
    package var rate: Settings.Rate?
    /// `mx` names hosts that routes sign in to.
    package var isSubmission = false
    package var source = "operators' practice (KumoMTA's shaping rules)"
    /// The month in which the source was read.
    package var date = "2026-08"

    private static let guess = "a cautious guess; no figure is published"

    package static let all = [
        BuiltInProvider(
            name: "google", mx: ["*.google.com", "*.googlemail.com", "*.smtp.goog"],
            domains: ["gmail.com", "googlemail.com"], connections: 5, messagesPerConnection: 50),
        BuiltInProvider(
            name: "outlook", mx: ["*.olc.protection.outlook.com"],
            domains: [
                "outlook.com", "hotmail.com", "live.com", "msn.com", "hotmail.co.uk", "hotmail.fr",
                "hotmail.de", "hotmail.it", "hotmail.es", "outlook.de", "outlook.fr", "live.co.uk",
            ], connections: 5, messagesPerConnection: 50),
        BuiltInProvider(
            name: "microsoft365", mx: ["*.mail.protection.outlook.com", "*.mx.microsoft"],
            domains: ["*.onmicrosoft.com"], connections: 5, messagesPerConnection: 50),
        BuiltInProvider(
            name: "yahoo", mx: ["*.yahoodns.net"],
            domains: [
                "yahoo.com", "ymail.com", "rocketmail.com", "aol.com", "verizon.net", "yahoo.co.uk",
                "yahoo.de", "yahoo.fr", "cox.net",
            ], connections: 5, messagesPerConnection: 20,
            source: "messages: Yahoo's help page SLN3433; connections: operators' practice"),
        BuiltInProvider(
            name: "yahoo-japan", mx: ["*.mail.yahoo.co.jp"], domains: ["yahoo.co.jp"],
            connections: 2, messagesPerConnection: 20),
        BuiltInProvider(
            name: "apple", mx: ["*.icloud.com"], domains: ["icloud.com", "me.com", "mac.com"],
            connections: 10, messagesPerConnection: 5),
        BuiltInProvider(
            name: "comcast", mx: ["*.comcast.net"], domains: ["comcast.net"], connections: 10,
            mostConnections: 25, messagesPerConnection: 1000,
            source: "given by Comcast for KumoMTA's shaping rules"),
        BuiltInProvider(
            name: "gmx", mx: ["*.gmx.net", "*.web.de"],
            domains: ["gmx.net", "gmx.de", "gmx.com", "gmx.at", "gmx.ch", "web.de"], connections: 4,
            messagesPerConnection: 20),
        BuiltInProvider(
            name: "mail.com", mx: ["*.mail.com"], domains: ["mail.com"], connections: 4,
            messagesPerConnection: 100),
        BuiltInProvider(
            name: "t-online", mx: ["*.t-online.de"], domains: ["t-online.de"], connections: 5,
            source: Self.guess),
        BuiltInProvider(
            name: "orange", mx: ["*.orange.fr"], domains: ["orange.fr", "wanadoo.fr"],
            connections: 2, mostConnections: 3, messagesPerConnection: 100,
            source: "operators' practice (KumoMTA's shaping rules); the limit of 3: groork.com"),
        BuiltInProvider(
            name: "laposte", mx: ["*.laposte.net"], domains: ["laposte.net"], connections: 3,
            source: Self.guess),
        BuiltInProvider(
            name: "mail.ru", mx: ["*.mail.ru"],
            domains: ["mail.ru", "bk.ru", "inbox.ru", "list.ru"],
            connections: 5, source: Self.guess),
        BuiltInProvider(
            name: "yandex", mx: ["*.yandex.net", "*.yandex.ru"],
            domains: ["yandex.ru", "yandex.com", "ya.ru"], connections: 5, source: Self.guess),
        BuiltInProvider(
            name: "qq", mx: ["*.qq.com"], domains: ["qq.com", "foxmail.com"], connections: 4,
            messagesPerConnection: 8),
        BuiltInProvider(
            name: "netease", mx: ["*.netease.com"], domains: ["163.com", "126.com", "yeah.net"],
            connections: 4, messagesPerConnection: 7),
        BuiltInProvider(
            name: "mimecast",
            mx: ["*.mimecast.com", "*.mimecast.co.za", "*.mimecast-offshore.com"],
            connections: 10, messagesPerConnection: 100),
        BuiltInProvider(
            name: "barracuda", mx: ["*.barracudanetworks.com"], connections: 10,
            messagesPerConnection: 15),
        BuiltInProvider(
            name: "proofpoint", mx: ["*.pphosted.com"], connections: 10, source: Self.guess),
        BuiltInProvider(
            name: "kpn", mx: ["*.kpnmail.nl"], domains: ["kpnmail.nl"], connections: 10,
            messagesPerConnection: 10),
        BuiltInProvider(
            name: "netvigator", mx: ["*.netvigator.com"], domains: ["netvigator.com"],
            connections: 5, messagesPerConnection: 10),
        BuiltInProvider(
            name: "microsoft365-smtp",
            mx: [
                "smtp.office365.com", "smtp-legacy.office365.com", "outlook.office365.com",
                "smtp-mail.outlook.com", "smtp.office365.us",
            ], connections: 3, mostConnections: 3,
            rate: Settings.Rate(count: 30, per: .seconds(60)),
            isSubmission: true, source: "Microsoft's limits for SMTP AUTH by one mailbox",
            date: "2026-12"),
    ]

    /// Whether a route to this host has a built-in provider.
    package static func isSubmissionHost(_ host: String) -> Bool {
        Self.all.contains { $0.isSubmission && $0.mx.contains(host.lowercased()) }
    }
}
