// UnsubscribeScope.swift - which mail an imported unsubscribe stops.
//
// Rule      it stops what it stopped before the move. Leaving a newsletter stops bulk mail. The
//           global opt-out of a sending service also stops unmarked mail, because such a service
//           adds the fields of bulk mail itself, so its customers' newsletters often have none.
// See       Docs/Guides/MoveSuppressions.md.

package enum UnsubscribeScope: String, CaseIterable, Sendable {
    case bulk, unmarked, all

    /// Recognizes the exports that have only unsubscribes, and do not say so in their rows.
    init?(ofExportWith titles: [String]) {
        guard titles.count <= 4 else { return nil }
        switch titles.map({ ExportField.normalized($0) }).sorted().joined(separator: " ") {
        // SendGrid's global unsubscribes. Its other lists have a reason or an IP address.
        case "created email": self = .unmarked
        // SendGrid's unsubscribe groups.
        case "createdat email groupid groupname", "created email groupid groupname": self = .bulk
        // Mailgun.
        case "address createdat tags", "address createdat id tags", "address createdat id tag",
            "address createdat tag":
            self = .unmarked
        case _: return nil
        }
    }

    /// The list of the entry; nil for all mail.
    var list: String? {
        switch self {
        case .bulk: "*"
        case .unmarked: "**"
        case .all: nil
        }
    }

    /// Tells an operator who has not chosen the scope which mail still reaches these people.
    func note(count: String) -> String {
        switch self {
        case .bulk:
            "unsubscribed from bulk mail only: \(count) (they still get a newsletter that has "
                + "neither a list nor a field such as List-Unsubscribe; mark yours as bulk, or "
                + "repeat the import with --unsubscribes-stop unmarked)"
        case .unmarked:
            "unsubscribed from all mail that is not marked as transactional: \(count) (mark your "
                + "password resets, or undo the import and repeat it with --unsubscribes-stop bulk)"
        case .all: "unsubscribed from all mail: \(count)"
        }
    }
}
