// DropFolder+Claim.swift - tells users who may not read the settings that mail is picked up.
//
// Format    the link `.relay` in the standard folder names the data directory of the relay that
//           looks there. It stays while that relay is down. The Debian package makes it too.

import Glibc

extension DropFolder {
    private static let claim = Self.standardPath + "/.relay"

    package static var isStandardClaimed: Bool { Self.claimant != nil }

    private static var claimant: String? {
        var bytes = [CChar](repeating: 0, count: Int(PATH_MAX))
        let count = readlink(Self.claim, &bytes, bytes.count)
        if count < 0 { return nil }
        return String(decoding: bytes[..<count].map(UInt8.init(bitPattern:)), as: UTF8.self)
    }

    /// Claims the standard folder if this is it, by whichever path. Else withdraws our claim.
    ///
    /// After a failure, `sendmail` tells its user, and the next call tries again.
    package func updateClaim(ofRelay data: String) {
        var own = stat()
        var standard = stat()
        guard stat(Self.standardPath, &standard) == 0 else { return }
        let isStandard =
            stat(self.path, &own) == 0 && own.st_dev == standard.st_dev
            && own.st_ino == standard.st_ino
        guard isStandard != (Self.claimant == data) else { return }
        _ = Glibc.remove(Self.claim)
        if isStandard { _ = symlink(data, Self.claim) }
    }
}
