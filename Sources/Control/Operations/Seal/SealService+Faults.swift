// SealService+Faults.swift - tells why a secret cannot be opened.

import Cluster
import Tables

extension SealService {
    /// Returns nil if this node can open the secret of `row`.
    func fault<Row: TableRow>(opening sealed: Sealed, of row: Row) -> SealError? {
        do {
            _ = try self.open(sealed, for: Row.table, row.key)
            return nil
        } catch {
            return error
        }
    }
}
