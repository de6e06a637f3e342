// KeyVersions.swift - finds the versions of the settings that a revoked key has stored.
//
// A thief's `[[copy]]` or `[[route]]` outlives the stolen admin key. Such changes are only listed,
// because the key's owner may have stored all other settings with the same key.
//
// See       Docs/Guides/APIKeys.md#a-stolen-api-key.

import API
import Cluster
import Directories
import HTTPServer
import MailQueue
import Primitives
import QueueModel
import Tenants

extension KeyService {
    /// Includes the versions of the keys that stem from this key. The newest comes first.
    func versions(_ call: Call, storedWith id: String) async -> [ConfigHistoryDocument.Version] {
        guard call.account == nil else { return [] }
        let authors = WebhookAuthors(
            of: [], suspect: id, since: WallTime(milliseconds: 0), keys: self.keys.all)
        let versions = await self.node.peek { queue, _ in queue.records.settingsVersions }
        return versions.reversed().filter {
            authors.finding(forKey: APIKey.id(inAuthor: $0.by) ?? "") == .suspect
        }.map { row in
            var version = ConfigHistoryDocument.Version()
            (version.version, version.time) = (row.number, row.time.rfc3339)
            (version.by, version.summary) = (row.by, row.summary)
            return version
        }
    }
}
