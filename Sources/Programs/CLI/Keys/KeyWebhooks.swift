// KeyWebhooks.swift - revokes a key, and reports the webhooks and settings that it leaves behind.
//
// Order     a failure to disable webhooks prevents neither the revocation nor the hold of the mail.
//           `finish` reports that failure afterwards.

import API
import CommandIO

struct KeyWebhooks {
    private static let shownMax = 20

    private let path: KeyPath
    private let isStolen: Bool
    private let api: APISession
    private var failure: CommandFailure?
    /// The versions of the settings that the node's last answer has named.
    private var versions: [ConfigHistoryDocument.Version] = []

    init(path: KeyPath, isStolen: Bool, api: APISession) {
        self.path = path
        self.isStolen = isStolen
        self.api = api
    }

    /// Prints the answer.
    mutating func revokeKey() throws(CommandFailure) -> RevokedKeyDocument {
        if self.isStolen {
            do throws(CommandFailure) {
                return try self.revokeKey(Self.stolen)
            } catch {
                self.failure = error
            }
        }
        return try self.revokeKey(RevocationQuery())
    }

    /// - Parameter others: the revoked keys that stem from the key. They are asked about only if
    ///   the caller cannot reach the key itself.
    mutating func disableAgain(alsoOf others: [String]) {
        do throws(CommandFailure) {
            do throws(CommandFailure) {
                try self.disableWebhooks(of: self.path.id)
            } catch {
                guard error.status == .noSuchThing else { throw error }
                for id in others { try self.disableWebhooks(of: id) }
            }
            self.failure = nil
        } catch {
            self.failure = error
        }
    }

    func finish() throws(CommandFailure) {
        KeyVersions(id: self.path.id, versions: self.versions, api: self.api)
            .tell(isStolen: self.isStolen)
        guard let failure else { return }
        self.api.terminal.tell(
            "The key is revoked, but its webhooks may still be enabled. Repeat the command at an "
                + "upgraded node, or check posthouse webhook list.")
        throw failure
    }

    private static var stolen: RevocationQuery {
        var query = RevocationQuery()
        query.isStolen = true
        return query
    }

    private mutating func revokeKey(_ query: RevocationQuery) throws(CommandFailure)
        -> RevokedKeyDocument
    {
        let answer = try self.api.callAndShow(API.revokeKey, self.path, query: query) {
            Human.safe("revoked \($0.key.id) (\($0.key.name))") + "\n"
        }
        self.tell(answer.webhooks)
        self.versions = answer.versions
        return answer
    }

    private mutating func disableWebhooks(of id: String) throws(CommandFailure) {
        var path = KeyPath()
        path.id = id
        let answer = try self.api.client.call(API.revokeKey, path, query: Self.stolen).value
        self.tell(answer.webhooks)
        self.versions = answer.versions
    }

    private func tell(_ webhooks: [KeyWebhookDocument]) {
        guard let first = webhooks.first else { return }
        let terminal = self.api.terminal
        terminal.tell(
            "The key, or a key created with it, has set the URL or the secret of these webhooks. "
                + "They are "
                + (first.isEnabled ? "still enabled:" : "now disabled:"))
        for hook in webhooks.prefix(Self.shownMax) {
            let doubt = hook.isCertain ? "" : " (perhaps; the audit log is incomplete)"
            let owner = hook.account.isEmpty ? "the operator" : hook.account
            terminal.tell(Human.safe("    \(hook.id) of \(owner): \(hook.url)") + doubt)
        }
        if webhooks.count > Self.shownMax {
            terminal.tell("    and \(webhooks.count - Self.shownMax) more; see posthouse audit")
        }
        terminal.tell(
            first.isEnabled
                ? "If the key was stolen: posthouse key revoke \(self.path.id) --hold"
                : "If the owner confirms the whole URL: posthouse webhook rotate ID, and then "
                    + "posthouse webhook update ID --enable")
    }
}
