// Signer+KeyNames.swift - reads a node's key list for the cluster status.

import DKIM
package import MailQueue

extension Signer {
    package func keys(in list: KeyList) -> [(name: String, fingerprint: [UInt8])] {
        // KeyStore logs a malformed list.
        ((try? DatedKey.decode(list.bytes)) ?? []).map { ("\($0.key.name)", $0.key.fingerprint) }
    }
}
