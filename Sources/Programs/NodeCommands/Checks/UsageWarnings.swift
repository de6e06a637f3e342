// UsageWarnings.swift - finds hashes and certificate chains that load well, but fail in use.
//
// Takes     settings without a fault.
// Gives     warnings for `check config`, `doctor` and the node's log. None of them stops a node,
//           because its other users and its clients that do not verify still work.

import OpenSSL
import Primitives
package import Settings
import SettingsFiles

package enum UsageWarnings {
    /// One mistake may be repeated in all lines of a large file.
    private static let usersMax = 10

    package static func all(_ settings: Settings) -> [SettingsFault] {
        Self.users(settings) + Self.chains(settings)
    }

    /// Reads each hash with the code that verifies passwords.
    static func users(_ settings: Settings) -> [SettingsFault] {
        let path = settings.relay.users
        // Loading the settings reports a file that cannot be read.
        guard !path.isEmpty, let file = try? UserFile(saved: FileAccess.system.read(path)) else {
            return []
        }
        let name = settings.withPaths(path)
        let warnings = file.users.compactMap { user -> SettingsFault? in
            if let flaw = SavedText.flaw(in: user.name) {
                return SettingsFault(
                    file: name, line: user.line, what: "the user's name \(flaw.what)",
                    remedy: flaw.remedy)
            }
            return PasswordHash.fault(of: user.hash).map {
                SettingsFault(
                    file: name, line: user.line, what: "this user cannot authenticate: \($0.text)",
                    remedy: "set a password with posthouse user add, or remove the line")
            }
        }
        guard warnings.count > Self.usersMax else { return warnings }
        return warnings.prefix(Self.usersMax) + [
            SettingsFault(
                file: name, line: 0,
                what: "\(warnings.count) users of relay.users cannot authenticate",
                remedy: "run posthouse user list to see them")
        ]
    }

    /// Builds the chain of each certificate that the node shows to clients.
    static func chains(_ settings: Settings) -> [SettingsFault] {
        var served = settings.listeners.filter { $0.tls != .off }
            .map { CertificateFiles(certificate: $0.certificate, key: $0.key) }
        served.append(.init(certificate: settings.admin.certificate, key: settings.admin.key))
        if settings.api.listen != nil {
            served.append(.init(certificate: settings.api.certificate, key: settings.api.key))
        }
        // The operator's own authorities. A node with `join` has none before its first start.
        let own = [settings.cluster?.seeds.isEmpty == false ? settings.cluster?.ca : nil]
        let authorities = (own.compactMap(\.self) + [settings.relay.clientCA]).filter {
            !$0.isEmpty
        }
        var seen: Set<String> = [""]
        return served.filter { seen.insert($0.certificate).inserted }.compactMap { files in
            // `CertificateCheck` and the start of a node report files that cannot be loaded.
            guard let issuer = try? files.missingIssuer(trusting: authorities) else { return nil }
            return SettingsFault(
                what: "the certificate of the issuer \(issuer.debugDescription) is missing from "
                    + "\(settings.withPaths(files.certificate)), so clients that verify will fail "
                    + "unless they have it",
                remedy: "name the file with the whole chain, such as certbot's fullchain.pem; for "
                    + "a private CA, append its certificate to the file")
        }
    }
}
