// CatalogueBrake.swift - the table `[brake]`.

extension Settings {
    /// Shares are millionths. Nil: never.
    package struct Brake: SettingsTable {
        package var reportBadMailboxes: Int? = 50_000
        package var reportComplaints: Int? = 1000
        package var pauseBadMailboxes: Int?
        package var pauseComplaints: Int?
        package var minRecipients = 500
        package var minReportable = 1000
        package var reportingProviders: [String] = []
        package var reportSpamRefusals: Int? = 50_000
        package var pauseSpamRefusals: Int?
        /// These two are multiples of a key's busiest earlier day.
        package var reportKeyVolume: Int? = 5
        package var pauseKeyVolume: Int?
        package var minKeyRecipients = 1000
        package init() {}
    }
}

extension Catalogue {
    static let brake = Section<Settings.Brake>(
        name: "brake", storage: .one(\.brake), check: { $0.brake(&$1) },
        text: "The thresholds at which Posthouse warns about an account or pauses it; see "
            + "Docs/Guides/AutomaticPause.md. An empty string disables a threshold.",
        keys: brakeKeys + abuseKeys)

    private static var brakeKeys: [Key<Settings.Brake>] {
        [
            Key(
                "report_bad_mailboxes", .optional(.share), \.reportBadMailboxes,
                "Warns about an account if this percentage of its recipients do not exist."),
            Key(
                "report_complaints", .optional(.share), \.reportComplaints,
                "Warns about an account at this complaint rate."),
            Key(
                "pause_bad_mailboxes", .optional(.share), \.pauseBadMailboxes,
                "Pauses an account if this percentage of its recipients do not exist."),
            Key(
                "pause_complaints", .optional(.share), \.pauseComplaints,
                "Pauses an account at this complaint rate."),
            Key(
                "min_recipients", .integer(1...100_000_000), \.minRecipients,
                "The minimum number of recipients before the thresholds for unknown mailboxes "
                    + "and spam rejections apply."),
            Key(
                "min_reportable", .integer(1...100_000_000), \.minReportable,
                "The minimum number of deliveries to `reporting_providers` before the thresholds "
                    + "for complaints apply."),
            Key(
                "reporting_providers",
                .list(of: .providerName, limit: 100, name: "list of providers"),
                \.reportingProviders,
                "The providers that send you complaints. Complaint rates include only mail to "
                    + "these providers."
            ).adding(to: \.reportingProviders),
        ]
    }

    private static var abuseKeys: [Key<Settings.Brake>] {
        [
            Key(
                "report_spam_refusals", .optional(.share), \.reportSpamRefusals,
                "Warns about an account if this percentage of its mail is rejected as spam."
            ),
            Key(
                "pause_spam_refusals", .optional(.share), \.pauseSpamRefusals,
                "Pauses an account if this percentage of its mail is rejected as spam by "
                    + "providers that accept other mail."
            ),
            Key(
                "report_key_volume", .optional(.multiple), \.reportKeyVolume,
                "Warns if an API key sends this many times as much as on its busiest earlier day."
            ),
            Key(
                "pause_key_volume", .optional(.multiple), \.pauseKeyVolume,
                "Pauses the account of an API key that sends this many times as much as on its "
                    + "busiest earlier day."
            ),
            Key(
                "min_key_recipients", .integer(1...100_000_000), \.minKeyRecipients,
                "The minimum number of recipients per day before the volume thresholds apply to "
                    + "an API key."
            ),
        ]
    }
}

extension Kind where Value == Int {
    fileprivate static var multiple: Kind {
        .text(
            "multiple, 2x … 1000x", like: "\"5x\"", rule: "a multiple from 2x to 1000x",
            { text in
                let digits = text.lowercased().filter { $0 != " " }
                guard digits.last == "x" || digits.last == "×", let value = Int(digits.dropLast())
                else { return nil }
                return (2...1000).contains(value) ? value : nil
            }, print: { "\($0)x" })
    }

    /// Millionths, as "0.1%".
    fileprivate static var share: Kind {
        .text(
            "share, 0.0001% … 100%", like: "\"0.5%\"", rule: "a share from 0.0001% to 100%",
            { text in
                let parts = text.dropLast().filter { $0 != " " }
                    .split(separator: ".", omittingEmptySubsequences: false)
                let decimals = parts.count == 2 ? parts[1] : ""
                let digits =
                    parts[0] + decimals + String(repeating: "0", count: max(0, 4 - decimals.count))
                guard text.last == "%", parts.count <= 2, decimals.count <= 4,
                    digits.allSatisfy(\.isNumber), let value = Int(digits)
                else { return nil }
                return (1...1_000_000).contains(value) ? value : nil
            },
            print: { value in
                var decimals = String(10_000 + value % 10_000).dropFirst()
                while decimals.last == "0" { decimals.removeLast() }
                return "\(value / 10_000)" + (decimals.isEmpty ? "" : ".\(decimals)") + "%"
            })
    }
}

extension Kind where Value == String {
    /// As events and `posthouse stats --by provider` show it.
    fileprivate static var providerName: Kind {
        .text(
            "provider", like: "\"yahoo\"", rule: "the name of a provider",
            { text in
                let isValid = text.utf8.allSatisfy { $0 > 32 && $0 < 127 }
                return isValid && (1...255).contains(text.utf8.count) ? text.lowercased() : nil
            })
    }
}

extension Check {
    /// A name that no mail has would leave the complaint rate unknown, unnoticed.
    mutating func brake(_ settings: inout Settings) {
        let known = Settings.Provider.builtInNames + settings.providers.map(\.name)
        for (index, given) in settings.brake.reportingProviders.enumerated()
        where !known.contains(given) {
            if let name = Settings.Provider.aliases[given] {
                settings.brake.reportingProviders[index] = name
                continue
            }
            // Other providers are named after their mail hosts.
            let first = String(given.prefix { $0 != "." })
            let meant = Settings.Provider.aliases[first] ?? (known.contains(first) ? first : nil)
            guard meant != nil || !given.contains(where: { ".:".contains($0) }) else { continue }
            let guess = (meant ?? nearest(given, among: known)).map { "did you mean \"\($0)\"? " }
            self.fault(
                "brake.reporting_providers", "no provider is named \"\(given)\"",
                "\(guess ?? "")posthouse stats --by provider shows the names")
        }
    }
}
