// DeclarationPlan.swift - what must change in the tables so that they match the settings.
//
// See       Declarations; Docs/Internals/Access.md#declarations.

package import API
package import Settings
package import Tables

/// A kind of row that the settings can declare, such as the accounts of `[[account]]`.
package protocol DeclaredRows: Sendable {
    /// Compares the declarations with the rows. It changes nothing, and must be cheap for rows that
    /// match, because the leader calls it after each change of their table.
    func plan(_ settings: Settings, into plan: inout DeclarationPlan) async throws

    /// The conflicts that `plan` finds without any row, so that `check config` can name them.
    static func faults(in settings: Settings) -> [DeclarationFault]
}

package struct DeclarationFault: Sendable {
    /// The declaration, such as `account[3]`.
    package let path: String
    package let reason: String

    package init(_ reason: String, at path: String) {
        self.path = path
        self.reason = reason
    }

    /// Checks each table of a section.
    package static func all<Table>(
        in tables: [Table], of section: String, _ check: (Table) throws(APIError) -> Void
    ) -> [DeclarationFault] {
        tables.enumerated().compactMap { index, table in
            do throws(APIError) {
                try check(table)
                return nil
            } catch {
                return DeclarationFault(error.reason, at: "\(section)[\(index)]")
            }
        }
    }
}

package struct DeclarationPlan: Sendable {
    /// The caller of a command that changes the settings.
    package struct Author: Sendable {
        /// The id is empty if the caller has no API key.
        package let keyID: String
        /// The settings that the command would replace.
        package let formerSettings: Settings

        package init(keyID: String, formerSettings: Settings) {
            self.keyID = keyID
            self.formerSettings = formerSettings
        }
    }

    package struct Change: Sendable {
        /// For the audit log, such as "account shop created".
        package let summary: String
        /// Slow work, such as sealing or generating a key, belongs here, since a dry run omits it.
        /// Each put must have a condition on the row that was read.
        package let batch: @Sendable () async throws -> TableBatch

        package init(_ summary: String, batch: @escaping @Sendable () async throws -> TableBatch) {
            self.summary = summary
            self.batch = batch
        }
    }

    /// The author is nil unless the plan checks a command's settings before they are stored.
    package let author: Author?
    package var changes: [Change] = []
    /// Declarations that cannot take effect, each with its remedy. A new one refuses the settings.
    package var conflicts: [String] = []
    /// Consequences that the difference of the settings does not show.
    package var warnings: [String] = []

    package init(author: Author? = nil) { self.author = author }
}

extension APIError {
    /// Refuses a command that would change a declared row.
    ///
    /// - Parameter path: the declaration, such as `account[3]`.
    package static func declared(_ subject: String, at path: String, in settings: Settings) -> Self
    {
        let place = settings.origins[path + ".name"] ?? settings.origins[path] ?? "the settings"
        let how =
            place.hasPrefix("cluster version") ? "with posthouse config apply or edit" : "there"
        return Self(.fromFile, "\(subject) is declared in \(place); change it \(how)")
    }
}
