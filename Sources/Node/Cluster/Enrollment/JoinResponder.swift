// JoinResponder.swift - the interface between the node and the code that issues certificates.
//
// A machine that joins needs a certificate from the cluster's certificate authority (CA). Its
// request arrives at the peer port, in this module. The code that checks tokens and signs
// certificates is in Operations, a higher layer, and must not block the node's event loop. That
// code therefore attaches itself as a `JoinResponder`, and works on an `EnrollmentState`: a copy of
// the node's members, tokens and CA at one instant.
//
// For example, an operator runs `posthouse join` on a new machine. NodeEnrollment passes the
// request to `respond`. The responder reads `enrollmentState()`, checks the token, and returns the
// answer for the machine and a `JoinOutcome` for the node's log.

import MailQueue
import Networking
package import OpenSSL
package import Primitives
package import QueueModel
import Replication
package import Settings
import Spool
package import Tables

/// What the node knows of its cluster's members at one instant.
package struct EnrollmentState: Sendable {
    package struct Member: Sendable {
        package var name: NodeName
        package var address: String
        package var isConnected: Bool
    }

    /// These are the settings of the last reload.
    package var settings: Settings
    /// The files and addresses that the node has started with.
    package var cluster: Settings.Cluster
    package var name: NodeName
    /// New connections get this certificate.
    package var certificate: CertificateInfo
    package var address: String
    package var seeds: [String]
    /// The list includes machines that are connected and not admitted yet.
    package var members: [Member]
    package var removed: [NodeName]
    package var authorized: AuthorizedKeys
    /// The value is nil if the cluster does not store the CA.
    package var authority: AuthorityRow?
    package var tokens: ResidentRows<JoinTokenRecord>
    package var isReady: Bool
    package var now: WallTime
}

package enum JoinOutcome: Sendable {
    /// `cause` has few values; it limits how often a client's refusals are logged.
    case refused(cause: String, reason: String)
    case previewed
    case issued(to: NodeName)
}

/// Both functions block, so they never run on an event loop.
package protocol JoinResponder: Sendable {
    /// Answers one request. Neither the request nor the answer includes a line ending.
    func respond(to line: [UInt8], from client: String, _ node: NodeAccess) async -> (
        line: [UInt8], outcome: JoinOutcome
    )

    /// Stores the authority and renews the node's certificate, where that is due.
    ///
    /// - Returns: false if the function should be called again soon.
    func keepUp(_ node: NodeAccess) async -> Bool
}

extension NodeAccess {
    /// Call before the node starts.
    package func attach(_ responder: any JoinResponder) {
        self.node.onLoop { $0.mesh?.enrollment?.responder = responder }
    }

    /// Returns the current state, or nil on a node without peers.
    package func enrollmentState() async -> EnrollmentState? {
        await self.onLoop { $0.mesh?.enrollment?.state }
    }

    /// Reads the files of the node's certificate again, if they have changed.
    package func reloadCertificate() async {
        await self.onLoop { $0.mesh?.reloadCertificates() }
    }

    /// Returns a function that gives any thread the node's TLS context for arbitrary clients. The
    /// result is nil on a node without peers.
    package func certificateSource() async -> (@Sendable () -> TLSServerContext)? {
        guard let files = await self.onLoop({ $0.mesh?.certificates }) else { return nil }
        return { files.current.open }
    }
}

extension NodeEnrollment {
    fileprivate var state: EnrollmentState? {
        guard let mesh = self.context.mesh else { return nil }
        let context = self.context
        let (own, authorized) = (context.ownHolder.node, context.authorized)
        let connected = [own] + context.directory.peers.filter(\.hasControl).map(\.name)
        let removed = authorized.views.filter { $0.desired == .removed }.map(\.name)
        let members = (connected + authorized.members).filter { !removed.contains($0) }.map {
            EnrollmentState.Member(
                name: $0, address: mesh.address(of: $0)?.description ?? "",
                isConnected: connected.contains($0))
        }
        let names = context.options.seeds?.names ?? []
        var seeds = context.options.seeds?.seeds.map(\.text) ?? []
        // A single seed may be gone, or be the very node that joins again. Several seeds also set
        // the number of voters, so this node takes only the place of one that was removed.
        let gone = names.contains(own) ? nil : names.firstIndex(where: removed.contains)
        if let index = seeds.count == 1 ? 0 : gone { seeds[index] = "\(own)@\(mesh.advertised)" }
        let now = context.machine.queue.time
        return EnrollmentState(
            settings: self.settings,
            cluster: mesh.settings, name: own,
            certificate: mesh.certificates.current.server.certificates[0],
            address: "\(mesh.settings.advertise ?? mesh.settings.listen)", seeds: seeds,
            members: members, removed: removed, authorized: authorized, authority: self.authority,
            tokens: context.machine.queue.records.tables.rows(JoinTokenRecord.self, at: now),
            isReady: context.phase == .ready && context.node?.hasQuorum == true,
            now: context.wallClock())
    }
}
