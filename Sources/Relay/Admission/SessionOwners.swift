// SessionOwners.swift - charges the memory of a message in progress to the message's owner.
//
// Cost      nothing is looked up or charged while little content is in memory.
// See       ContentMemory, FairShare (the rule); Docs/Internals/Storage.md#owners.

package import MailPolicy
import NodeAPI
import Primitives
package import SMTP

extension AdmissionSession {
    /// The owner of a client's sessions and of its messages in progress. The stream of a message
    /// is not known before its end, so only a test key has a stream here.
    package func owner(of client: Principal) -> ResourceOwner {
        guard client.mayRelay else {
            let network = IncomingNetwork(client.address)
            return ResourceOwner(party: .incoming, member: network.description)
        }
        let stream: MailStream = client.isTest ? .test : .transactional
        var identified = client
        self.policy.identify(&identified, among: self.service.accounts)
        if let name = client.keyAccount ?? identified.account?.name {
            let platform = self.service.accounts?.platform(ofAccount: name) ?? ""
            return ResourceOwner(account: name, platform: platform, stream: stream)
        }
        let member = client.user ?? client.address?.description ?? ""
        return ResourceOwner(party: .noAccount, member: member, stream: stream)
    }

    /// Whether this client may begin a message.
    var hasMemoryForMessage: Bool {
        let memory = self.service.memory
        if memory.hasRoom || memory.admitsMessage(of: self.owner(of: self.principal)) {
            return true
        }
        self.noteLackOfMemory()
        return false
    }

    private func noteLackOfMemory() {
        let memory = self.service.memory
        self.service.intake.noteShortage(of: "memory for messages") { memory.largestOwners }
    }

    /// Counts the message's memory anew. Returns false and changes nothing if that is refused.
    func changeMemory(to held: Int) -> Bool {
        let memory = self.service.memory
        var owner = self.charged?.owner
        if owner == nil, held > 0, memory.needsOwners(adding: held - self.heldBytes) {
            owner = self.owner(of: self.principal)
        }
        let isFair = owner.map { memory.admitsGrowth(from: self.heldBytes, to: held, of: $0) }
        guard isFair != false, memory.change(from: self.heldBytes, to: held) else {
            self.noteLackOfMemory()
            return false
        }
        self.heldBytes = held
        guard let owner else { return true }
        memory.charge(held - (self.charged?.bytes ?? 0), to: owner)
        self.charged = held > 0 ? (owner, held) : nil
        return true
    }
}
