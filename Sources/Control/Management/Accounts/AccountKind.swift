// AccountKind.swift - the rules for making an account a customer's or one of the operator's own.
//
// The kind is a part of the account's id, which the unsubscribe links of its mail contain. Those
// links must work after a change of the kind, so the row keeps its `createdIndex`.
//
// See       AccountID; Docs/Internals/Access.md#identity.

import QueueModel
import Settings
import Tables

enum AccountKind {
    /// Returns the batch that stores the row, which may be of another kind than the stored one.
    static func batch(storing row: AccountRow, over found: Versioned<AccountRow>?) -> TableBatch {
        var batch = TableBatch()
        guard let old = found?.row, old.life == .active, old.isOwn != row.isOwn else {
            batch.put(row, if: .unchanged(found))
            return batch
        }
        // The table keeps the index of a row that has this flag.
        var changed = row
        changed.keepsSuppressions = row.isOwn || old.keepsSuppressions
        batch.put(changed, if: .unchanged(found))
        if !row.isOwn {
            // With the flag, a customer would count as deleted.
            changed.keepsSuppressions = false
            batch.put(changed)
        }
        return batch
    }

    /// Returns why the account cannot have a domain. A domain suggests a customer, and then the
    /// account's clients must not go on sending from all domains.
    static func objection(toDomainOf row: AccountRow) -> String? {
        guard row.life == .active, row.isOwnByDefault, row.options.hasClients,
            row.options.from.isEmpty
        else { return nil }
        let step =
            row.isDeclared
            ? "state own = false in its [[account]] to limit them to its domains, or own = true"
            : "run posthouse account update \(row.name) with --no-own to limit them to its "
                + "domains, or with --own"
        return "the users and networks of \(row.name) could send from any domain; first \(step)"
    }
}
