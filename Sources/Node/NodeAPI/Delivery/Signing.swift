// Signing.swift - how the node gives the cluster's DKIM keys to the signer.

package import Primitives
package import QueueModel
package import SMTP

/// Who handed a message in, as far as signing is concerned.
package enum MailOrigin: Hashable, Sendable {
    /// A client that may relay, or this relay itself.
    case trusted
    /// One of the operator's own accounts. Its own keys sign if it has any for the domain.
    case ownAccount(String)
    /// Only a customer's own keys sign, and `dkim.own`.
    case customer(String)
    case stranger

    package init(_ envelope: Envelope) {
        let account = envelope.facts[text: .account]
        if let account, envelope.facts.has(.customerIndex) {
            self = .customer(account)
        } else if envelope.isTrusted || envelope.user != nil {
            self = account.map(Self.ownAccount) ?? .trusted
        } else {
            self = .stranger
        }
    }

    package var account: String? {
        switch self {
        case .ownAccount(let name), .customer(let name): name
        case .trusted, .stranger: nil
        }
    }

    package var isCustomer: Bool { if case .customer = self { true } else { false } }
}

/// What the node calls on the signer.
package protocol KeyHolder: AnyObject, Sendable {
    /// The keys that the cluster keeps. Called on the node's loop, before any later lease.
    func use(_ stored: StoredKeys)

    /// The key files that nodes of release 0.6.0 have announced. Called likewise. It returns at
    /// once; the mail of later leases waits until the lists are read.
    func expect(_ lists: [KeyList])

    /// Which keys would sign the message now, or why none; nil if its body cannot be read.
    func describe(_ message: QueueID, from origin: MailOrigin) async -> String?
}

/// The private half of a key that the cluster keeps.
package enum Unsealed: Sendable {
    case key([UInt8])
    /// This node still lacks the seal key.
    case notYet
    /// No node has the seal key any more.
    case lost
}

/// What the signer calls on the node, from any thread.
package protocol SealedKeySource: AnyObject, Sendable {
    /// Call once, before the node starts.
    func attach(_ holder: any KeyHolder)

    func open(_ key: SigningDomain.Key, of domain: SigningDomain) -> Unsealed
}
