// PeerMesh.swift - the links between this node and all others.
//
// Takes     messages addressed by node name; addresses of non-seed members.
// Gives     link events, and messages in per-link order (PeerEvents).
// Never     looks into a message.
// Limits    PeerLimits. Every function must be called on the node's loop.
// Standard  TLS 1.3 (RFC 8446), both sides certified by the cluster's own authority.
// See       Docs/Internals/Formats.md#peers; PeerLink, PeerMesh+Links, PeerMesh+Dialing.

package import Logging
package import NIOCore
import Networking
import OpenSSL
package import PeerProtocol
package import Primitives
import Replication
package import Settings

/// Callbacks to the node. All run on the mesh's loop.
package protocol PeerEvents: AnyObject {
    /// The link may be used from now on.
    func peerUp(_ peer: Hello, _ link: PeerLinkKind)
    /// What was sent and not answered may or may not have arrived.
    func peerDown(_ node: NodeName, _ incarnation: Incarnation, _ link: PeerLinkKind)
    func received(_ message: PeerMessage, from node: NodeName, _ incarnation: Incarnation)
    /// A connection with `who` (a name if known, else an address) was refused or failed. The mesh
    /// counts this, and logs it at most once a minute.
    func peerRefused(_ who: String, _ refusal: LinkRefusal)
    /// Lets the node refuse a peer despite a valid Hello; nil accepts it.
    func refusal(of peer: Hello) -> LinkRefusal?
    /// A bulk link that was full (`isWritable`) takes messages again.
    func peerDrained(_ node: NodeName)
    /// Asked before each frame of a bulk link; false: reading stops until `resumeReading`.
    func mayRead(from node: NodeName) -> Bool
}

extension PeerEvents {
    package func peerRefused(_ who: String, _ refusal: LinkRefusal) {}
    package func refusal(of peer: Hello) -> LinkRefusal? { nil }
    package func peerDrained(_ node: NodeName) {}
    package func mayRead(from node: NodeName) -> Bool { true }
}

/// Times and sizes. The defaults are the product's; tests use small ones.
package struct PeerLimits: Sendable {
    package var tick = Duration.seconds(1)
    /// From the connection to the peer's Hello, in ticks; also for the TLS handshake.
    package var greetingTicks = 5
    /// A link with no input for this long is dead. Both sides send at least once per tick.
    package var silenceTicks = 5
    /// A link whose queue has not moved for so long is dead.
    package var stallTicks = 30
    /// How long a goodbye may take to be read.
    package var leavingTicks = 1
    /// After this long without a link, the passive side dials too.
    package var missedTicks = 10
    /// Send queue limit. Beyond it the link is closed.
    package var controlQueueBytes = 64 << 20
    /// Send queue limit. Beyond it messages are refused (`isWritable`).
    package var bulkQueueBytes = 8 << 20
    /// First and longest pause between attempts to connect, before jitter.
    package var backoff = Backoff(from: .milliseconds(50), to: .seconds(1))
    /// Redial delay, before jitter, to a removed seed or after learning that this node is removed.
    package var removedPause = Duration.seconds(10)
    package var connectTimeout = Duration.seconds(3)
    /// Maximum concurrent unauthenticated connections.
    package var strangersMax = 64
    /// Maximum number of known peer names.
    package var peersMax = 1024
    package init() {}

    func queueBytes(_ kind: PeerLinkKind) -> Int {
        switch kind {
        case .control: self.controlQueueBytes
        case .bulk: self.bulkQueueBytes
        }
    }
}

package final class PeerMesh {
    package let loop: any EventLoop  // existential: NIO's own type
    let limits: PeerLimits
    let logger: Logger
    let settings: Settings.Cluster
    let name: NodeName
    let certificates: WatchedFiles<PeerCertificates>
    private let hello: () -> Hello
    weak var events: (any PeerEvents)?  // existential: the node owns the mesh
    /// Nil if no node runs behind the mesh.
    var enrollment: NodeEnrollment?
    /// Random id of this process.
    private let process = Secrets.randomWord()
    var generator = Generator(seed: Secrets.randomWord())
    private var listener: Listener?
    private var ticker: RepeatedTask?
    var isRunning = false
    private(set) var advertised = Endpoint(host: "", port: 0)

    var records: [NodeName: PeerRecord] = [:]
    /// Names of `records`, in the order in which they became known.
    package var names: [NodeName] = []
    /// All connections that are not closed.
    var links: [PeerLink] = []
    private(set) var memory = PeerMemory()
    var gate = WarningLimiter()
    var search = PeerSearch()
    var metrics = PeerMetrics()

    /// - Parameters:
    ///   - node: this node's name, which its certificate bears.
    ///   - data: its data directory, which may have a renewed certificate.
    ///   - hello: returns this node's current Hello; called for each connection.
    /// - Throws: an error that names the file and says what to do about it.
    package init(
        settings: Settings.Cluster, node: NodeName, data: String? = nil, loop: any EventLoop,
        logger: Logger,
        limits: PeerLimits = PeerLimits(), hello: @escaping () -> Hello, events: any PeerEvents
    ) throws {
        self.loop = loop
        self.limits = limits
        self.logger = logger
        self.settings = settings
        self.name = node
        self.hello = hello
        self.events = events
        self.certificates = try PeerCertificates.watched(settings, node, data: data)
        for seed in settings.seeds where seed.name != node {
            self.add(seed.name, address: seed.endpoint, isSeed: true)
        }
    }

    /// Opens the port and begins to dial.
    ///
    /// - Returns: the port; fails with `ListenFailure`.
    package func start() -> EventLoopFuture<Int> {
        guard let address = IPAddress(self.settings.listen.host) else {
            return self.loop.makeFailedFuture(
                ListenFailure(
                    label: "listen_no_address",
                    detail: "cluster.listen is not an address: \(self.settings.listen)",
                    remedy: "Use an address that `ip address` shows, or 0.0.0.0"))
        }
        self.isRunning = true
        let mesh = NIOLoopBound(self, eventLoop: self.loop)
        return Listener.bind(
            address, port: self.settings.listen.port, on: self.loop, children: self.loop,
            paused: { reason in
                mesh.value.logger.warning(
                    "paused accepting peer connections", metadata: ["reason": "\(reason)"])
            },
            initializer: { channel in
                let added = try mesh.value.addHandlers(to: channel, dialed: nil)
                mesh.value.links.append(added)
            }
        ).map { listener in
            mesh.value.opened(listener)
            return listener.port
        }
    }

    private func opened(_ listener: Listener) {
        guard self.isRunning else {
            listener.close().whenFailure { _ in }  // stopped meanwhile: nobody waits for it
            return
        }
        self.listener = listener
        self.advertised = self.reachable(at: listener.port)
        let mesh = NIOLoopBound(self, eventLoop: self.loop)
        self.ticker = self.loop.every(self.limits.tick) { _ in mesh.value.tick() }
        self.watchCertificates()
        for name in self.names { self.dial(name) }
    }

    /// Where others reach us; host "": we do not know.
    private func reachable(at port: Int) -> Endpoint {
        if let advertise = self.settings.advertise { return advertise }
        let listen = self.settings.listen
        if listen.host != "0.0.0.0", listen.host != "::" {
            return Endpoint(host: listen.host, port: port)
        }
        return self.settings.seeds.first { $0.name == self.name }?.endpoint
            ?? Endpoint(host: "", port: 0)
    }

    /// Closes the port and all connections; no event comes any more.
    package func stop() -> EventLoopFuture<Void> {
        self.isRunning = false
        self.certificates.stop()
        self.enrollment?.responder = nil
        self.events = nil
        self.ticker?.cancel()
        self.ticker = nil
        for name in self.names { self.records[name]?.cancelDials() }
        var closed = self.links.compactMap(\.closeFuture)
        for link in self.links { link.close() }
        if let listener = self.listener { closed.append(listener.close()) }
        self.listener = nil
        return .andAllComplete(closed, on: self.loop)
    }

    // MARK: Calls from the node

    /// - Returns: false: there is no such link now, or its queue is full; nothing was sent.
    package func send(_ message: PeerMessage, to node: NodeName) -> Bool {
        guard let link = self.records[node]?.links[message.link] else { return false }
        return link.send(message)
    }

    func roundTrip(to node: NodeName) -> Duration? { self.records[node]?.links.control?.roundTrip }

    package func isUp(_ node: NodeName, _ kind: PeerLinkKind) -> Bool {
        self.records[node]?.links[kind]?.isUp ?? false
    }

    /// Whether the bulk link is up and not full; `peerDrained` tells when it is no longer full.
    package func isWritable(_ node: NodeName) -> Bool {
        guard let link = self.records[node]?.links[.bulk], link.isUp else { return false }
        return link.queuedBytes < self.limits.bulkQueueBytes
    }

    /// Where a node is dialed; nil: it dials us, or nobody knows it.
    package func address(of node: NodeName) -> Endpoint? { self.records[node]?.addresses.first }

    /// Why the last connection attempt failed; nil if it succeeded or none was made.
    package func lastFailure(of node: NodeName) -> PeerFailure? { self.records[node]?.lastFailure }

    /// Bytes that wait for `node`.
    package func queuedBytes(_ node: NodeName, _ kind: PeerLinkKind) -> Int {
        self.records[node]?.links[kind]?.queuedBytes ?? 0
    }

    /// Resumes a bulk link that `mayRead` paused.
    package func resumeReading(from node: NodeName) {
        self.records[node]?.links[.bulk]?.resume()
    }

    /// Records a member's address. Seeds keep the address from the settings, except under
    /// `cluster.join`: there the seed's address dates from the day on which this node joined.
    package func learn(_ node: NodeName, address: Endpoint) {
        guard node != self.name else { return }
        let record = self.records[node] ?? self.add(node, address: nil, isSeed: false)
        guard let record else { return }
        if !record.isSeed || self.settings.joinsBySecret { record.storedAddress = address }
        self.remember(node)
        self.dial(node)
    }

    /// Another node has a link to `node`, which gave it this address. It is only a hint: whoever
    /// answers there must show the member's key.
    func hear(of node: NodeName, at address: Endpoint) {
        guard node != self.name else { return }
        let record = self.records[node] ?? self.add(node, address: nil, isSeed: false)
        record?.heardAddress = address
        self.dial(node)
    }

    /// Undoes `forget`: the node has rejoined with a new disk.
    package func remember(_ node: NodeName) {
        guard let record = self.records[node], record.isForgotten else { return }
        record.isForgotten = false
        record.cancelDials()
        record.delays = PerLink(control: self.limits.backoff, bulk: self.limits.backoff)
        self.dial(node)
    }

    /// Closes the links to a removed node and tells it why.
    ///
    /// The node is no longer dialed unless it is a seed. A seed with an empty disk waits to be
    /// dialed, so it is retried every `removedPause`, without logging.
    package func forget(_ node: NodeName) {
        guard let record = self.records[node], !record.isForgotten else { return }
        record.isForgotten = true
        record.cancelDials()
        let goodbye = Goodbye(
            label: LinkRefusal.Cause.removed.rawValue, sentence: LinkRefusal.removedSentence)
        for kind in PeerLinkKind.allCases {
            // A link still in its handshake may belong to a new disk, so it gets no goodbye.
            if let link = record.links[kind] { link.close(link.isUp ? goodbye : nil) }
            self.dialLater(record, kind)
        }
    }

    /// Closes both links; they are made again at once if we are the one who dials.
    package func disconnect(_ node: NodeName) {
        guard let record = self.records[node] else { return }
        for kind in PeerLinkKind.allCases {
            record.links[kind]?.close(
                Goodbye(label: "stopping", sentence: "this connection is not needed any more"))
        }
    }

    /// A member's disk has acknowledged the log up to `index` in `term`: it will never have less.
    ///
    /// - Parameter commit: known to be committed here.
    package func acknowledged(
        _ incarnation: Incarnation, index: UInt64, term: UInt64, commit: UInt64
    ) {
        self.memory.acknowledged(incarnation, index: index, term: term, commit: commit)
    }

    /// Records a disk's Hello. Returns false if the disk was rolled back or cloned.
    func recordHello(_ hello: Hello) -> Bool { self.memory.recordHello(hello.shown) }

    package var statistics: PeerStatistics { self.metrics.statistics }

    // MARK: Local node

    func ownHello(_ kind: PeerLinkKind) -> Hello {
        var hello = self.hello()
        hello.link = kind
        hello.process = self.process
        hello.host = self.advertised.host
        hello.port = UInt16(clamping: self.advertised.port)
        return hello
    }

    private func tick() {
        let links = self.links
        for link in links { link.tick() }
        var up = PerLink(control: 0, bulk: 0)
        for link in links where link.isUp { if let kind = link.kind { up[kind] += 1 } }
        self.metrics.sample(control: up.control, bulk: up.bulk)
        self.countMissed()
        self.searchIfCutOff()
    }

    /// Nil: there are too many.
    @discardableResult
    func add(_ node: NodeName, address: Endpoint?, isSeed: Bool) -> PeerRecord? {
        // Removed nodes give way, since machines with new names may come for ever.
        if self.records.count >= self.limits.peersMax,
            let index = self.names.firstIndex(where: { self.records[$0]?.isWanted == false })
        {
            self.records[self.names.remove(at: index)] = nil
        }
        guard self.records.count < self.limits.peersMax else { return nil }
        let record = PeerRecord(
            node, address: address, isSeed: isSeed, backoff: self.limits.backoff)
        self.records[node] = record
        self.names.append(node)
        return record
    }
}
