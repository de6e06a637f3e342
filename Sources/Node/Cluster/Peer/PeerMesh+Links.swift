// PeerMesh+Links.swift - handles link events: admission, link up, link down.
//
// See       Hello.refusal; Docs/Internals/Formats.md, "Refusals" and "Two connections of one
//           kind".

import Logging
import Networking
import PeerProtocol
import Primitives
import Replication
import Settings

/// The mesh's decision on a Hello.
enum PeerVerdict {
    case admit
    /// Not an error: the connection duplicates another.
    case leave(String)
    case refuse(LinkRefusal)
}

extension PeerMesh {
    /// Validates a connection. On `admit` the link is already registered.
    func judge(_ hello: Hello, _ link: PeerLink) -> PeerVerdict {
        guard link.certificateName == hello.node, link.dialed ?? hello.node == hello.node else {
            return .refuse(
                LinkRefusal(
                    .certificateName,
                    "your certificate is for \"\(link.certificateName)\", you say that you are "
                        + "\"\(hello.node)\""))
        }
        let ours = self.ownHello(hello.link)
        // An unknown key must not be able to fence this node, or to leave a trace in `memory`.
        if let refusal = self.enrollment?.refusal(of: hello, link) {
            return .refuse(self.events?.refusal(of: hello) ?? refusal)
        }
        if let refusal = ours.refusal(of: hello, memory: self.memory) {
            // PeerMemory counts the refusal too.
            if refusal == .rolledBack { _ = self.recordHello(hello) }
            return .refuse(LinkRefusal(refusal))
        }
        if let refusal = self.events?.refusal(of: hello) { return .refuse(refusal) }
        let record =
            self.records[hello.node] ?? self.add(hello.node, address: nil, isSeed: false)
        guard let record else {
            return .refuse(LinkRefusal(.tooMany, "too many peers are known here"))
        }
        for kind in PeerLinkKind.allCases {
            guard let other = record.links[kind]?.hello else { continue }
            if other.incarnation != hello.incarnation {
                return .refuse(
                    LinkRefusal(
                        .sameName, "another node that is called \"\(hello.node)\" is connected"))
            }
        }
        // Close links from the peer's earlier process, which is dead.
        for kind in PeerLinkKind.allCases {
            if let other = record.links[kind], let theirs = other.hello,
                theirs.isEarlierStart(than: hello), other !== link
            {
                other.close()
            }
        }
        if let other = record.links[hello.link], other !== link {
            // A redial replaces the earlier link, unless it carries an older boot number. If both
            // sides dialed, the connection from the lower name wins.
            let isSameWay = (other.dialed == nil) == (link.dialed == nil)
            let dialer = link.dialed == nil ? hello.node : self.name
            let isLate = other.hello.map { $0.boot > hello.boot } ?? false
            guard isSameWay ? !isLate : dialer == min(self.name, hello.node) else {
                return .leave("another connection is in use")
            }
            other.close(Goodbye(label: "duplicate", sentence: "another connection is in use"))
        }
        record.links[hello.link] = link
        let isMet = self.recordHello(hello)
        invariant(isMet, "a disk is judged before it is met")
        if !hello.host.isEmpty, hello.port > 0 {
            record.heardAddress = Endpoint(host: hello.host, port: Int(hello.port))
        }
        return .admit
    }

    func linkUp(_ link: PeerLink, _ hello: Hello, _ kind: PeerLinkKind) {
        self.logger.info(
            "peer connected",
            metadata: [
                "peer": "\(hello.node)", "link": "\(kind)",
                "incarnation": "\(Base32.text(hello.incarnation.raw))", "boot": "\(hello.boot)",
            ])
        self.records[hello.node]?.lastFailure = nil
        self.records[hello.node]?.wasLinked = true
        self.records[hello.node]?.endedAt = nil
        self.records[hello.node]?.attempts[kind] = 0
        self.events?.peerUp(hello, kind)
    }

    /// Notes a link that has ended without a goodbye. A running process always sends a goodbye, so
    /// the peer's process has probably ended.
    func linkWasTruncated(to node: NodeName) {
        self.records[node]?.endedAt = SystemClock.bootTime()
    }

    /// Returns whether the peer's process is known to have ended. A living peer whose link was
    /// reset has dialed again before this becomes true.
    func hasEnded(_ node: NodeName) -> Bool {
        guard let endedAt = self.records[node]?.endedAt, !self.isUp(node, .control) else {
            return false
        }
        return SystemClock.bootTime() - endedAt >= MemberPeers.silenceMax
    }

    /// Called once per link, before any goodbye is sent.
    func linkEnded(_ link: PeerLink, wasUp: Bool, _ refusal: LinkRefusal?, label: String?) {
        self.links.removeAll { $0 === link }
        if let refusal { self.count(refusal, link, label: label) }
        guard let name = link.hello?.node ?? link.dialed, let record = self.records[name],
            let kind = link.kind
        else { return }
        if record.links[kind] === link { record.links[kind] = nil }
        if let refusal { record.lastFailure = .refused(refusal) }
        if wasUp, let hello = link.hello {
            if link.ageTicks >= 2 { record.delays[kind].reset() }
            self.logger.info(
                "peer disconnected",
                metadata: ["peer": "\(name)", "link": "\(kind)"])
            self.events?.peerDown(name, hello.incarnation, kind)
        }
        // Back off: a removed node would get the same refusal again.
        if refusal?.cause == .toldRemoved {
            record.delays[kind].upcoming = self.limits.removedPause
        }
        // Dial later, so that a replacement link can be registered first.
        self.dialLater(record, kind)
    }

    private func count(_ refusal: LinkRefusal, _ link: PeerLink, label: String?) {
        self.metrics.refused(refusal.cause)
        self.events?.peerRefused(link.who, refusal)
        let cause = label.map { "\(refusal.cause.rawValue): \($0)" } ?? refusal.cause.rawValue
        guard self.gate.admits(link.who, cause, now: SystemClock.bootTime()) else { return }
        let metadata: Logger.Metadata = [
            "peer": "\(link.who)", "cause": "\(cause)", "reason": "\(refusal.sentence)",
        ]
        switch refusal.cause {
        case .told, .toldRemoved, .toldRolledBack:
            self.logger.warning("a peer refuses this node", metadata: metadata)
        case _: self.logger.warning("connection with a peer refused", metadata: metadata)
        }
    }

    /// A closing link still needs ticks for its timeout.
    func watchLeaving(_ link: PeerLink) { self.links.append(link) }
    func left(_ link: PeerLink) { self.links.removeAll { $0 === link } }

    func drained(_ link: PeerLink) {
        guard let node = link.hello?.node else { return }
        self.events?.peerDrained(node)
    }

    func mayRead(_ link: PeerLink) -> Bool {
        guard let node = link.hello?.node, let events = self.events else { return true }
        return events.mayRead(from: node)
    }

    func count(in bytes: Int, _ kind: PeerLinkKind) { self.metrics.read(bytes, kind) }
    func count(out bytes: Int, _ kind: PeerLinkKind) { self.metrics.wrote(bytes, kind) }
    func skipped() { self.metrics.skippedFrame() }
}
