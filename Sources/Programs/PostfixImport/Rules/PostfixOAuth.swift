// PostfixOAuth.swift - a route's keys for OAuth 2, from the files of the plugin sasl-xoauth2.
//
// The plugin's password is the path of a JSON file with the refresh token. The application is
// named in that file, or in the plugin's own.

import Primitives
import Settings

package final class PostfixOAuth {
    private static let settingsPath = "/etc/sasl-xoauth2.conf"
    private static let usualEndpoint = "https://accounts.google.com/o/oauth2/token"

    /// Where the secrets are to be written; the settings take them only as files.
    private let folder: String?
    package private(set) var secrets: [(path: String, text: String)] = []

    package init(folder: String?) { self.folder = folder }

    /// Nil, with a note, if something is missing.
    func keys(
        tokenPath: String, _ line: PostfixLine, _ service: PostfixService,
        _ postfix: PostfixImporter
    )
        -> [String]?
    {
        let files = postfix.files
        let jail = service.isChrooted ? postfix.main["queue_directory"].text : ""
        let paths = [
            jail + tokenPath, files.path(tokenPath),
            files.host.isOwn ? Self.settingsPath : files.path("sasl-xoauth2.conf"),
        ]
        // A file that is missing or damaged shows as a missing member.
        let documents = paths.compactMap { try? JSON.parse(FileAccess.system.read($0)) }
        let member = { (name: String) in
            documents.lazy.compactMap { $0[name]?.asText }.first { !$0.isEmpty }
        }
        guard let token = member("refresh_token"), let id = member("client_id") else {
            files.notes.add(
                .stopsMail, line,
                "no OAuth token file of sasl-xoauth2 is found, so the route has no login; see "
                    + "Docs/Guides/SmartHosts.md#with-oauth-2")
            return nil
        }
        guard let folder else {
            files.notes.add(
                .stopsMail, line, "OAuth needs files; import again with --secrets FOLDER")
            return nil
        }
        var table = PrintedTable("")
        table.set("oauth_token_url", member("token_endpoint") ?? Self.usualEndpoint)
        table.set("oauth_client_id", id)
        if let secret = member("client_secret") {
            table.set("oauth_client_secret_file", self.path(of: secret, "client-secret", folder))
        }
        table.set("oauth_refresh_token_file", self.path(of: token, "refresh-token", folder))
        return table.lines
    }

    private func path(of text: String, _ name: String, _ folder: String) -> String {
        if let known = self.secrets.first(where: { $0.text == text }) { return known.path }
        let path = "\(folder)/oauth-\(self.secrets.count + 1)-\(name)"
        self.secrets.append((path, text))
        return path
    }
}
