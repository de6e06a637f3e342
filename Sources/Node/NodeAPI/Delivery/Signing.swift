// Signing.swift - how the signer and the node share DKIM keys' names and signatures.

package import Primitives
package import QueueModel
package import SMTP

/// Who handed a message in, as far as signing is concerned.
package enum MailOrigin: Equatable, Sendable {
    /// A client that may relay, or this relay itself.
    case trusted
    /// A managed account. Only its own keys sign, and `dkim.own`.
    case account(String)
    case stranger

    package init(_ envelope: Envelope) {
        if envelope.facts.has(.managedAccount), let name = envelope.facts[text: .account] {
            self = .account(name)
        } else if envelope.isTrusted || envelope.user != nil {
            self = .trusted
        } else {
            self = .stranger
        }
    }

    package var account: String? { if case .account(let name) = self { name } else { nil } }
}

/// What the node calls on the signer.
package protocol KeyHolder: AnyObject, Sendable {
    /// The lists in the log. Called on the node's loop, before any later lease. It returns at
    /// once; the mail of those leases waits until the lists are read.
    func use(_ lists: [KeyList], ownName: NodeName)

    /// The keys that the cluster keeps. Called and in force likewise.
    ///
    /// - Parameter hasNewAdoptions: more key files may have been adopted.
    func use(_ stored: StoredKeys, hasNewAdoptions: Bool)

    /// What the log should record for this node; nil while the lists are read.
    var ownList: [UInt8]? { get }

    /// The keys that a list in the log names, unless adopted. Slow for thousands of keys.
    func keys(in list: KeyList) -> [(name: String, fingerprint: [UInt8])]

    /// Signs for a peer. Returns no bytes if this node lacks the key.
    func sign(digest: [UInt8], withKey fingerprint: [UInt8]) async -> [UInt8]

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
package protocol SigningPeers: AnyObject, Sendable {
    /// Call once, before the node starts.
    func attach(_ holder: any KeyHolder)

    /// Returns no bytes if the peer lacks the key or does not answer.
    func sign(digest: [UInt8], withKey fingerprint: [UInt8], on peer: NodeName) async -> [UInt8]

    func open(_ key: SigningDomain.Key, of domain: SigningDomain) -> Unsealed
}
