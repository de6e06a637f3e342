// NewNode.swift - the name and peer address that init and join give this machine.

import ArgumentParser
import CLI
import CommandIO
import NIOCore
import NIOPosix
import Networking
import Primitives
import Settings

struct NewNodeOptions: ParsableArguments {
    @Option(help: "The settings file, which is created if missing. \(SetupFiles.defaultsText)")
    var config: String?
    @Option(help: "This node's name. Defaults to node.name, then the host name.")
    var node: String?
    @Option(
        help: """
            The IP address and port to listen on for other nodes. Defaults to this machine's \
            address and port 7650.
            """)
    var listen: String?
    @Option(help: "The host and port at which other nodes reach this node, if it is behind NAT.")
    var advertise: String?

    /// A mistyped variable must not create a second node's files beside those of the real node.
    func settingsFile(_ terminal: Terminal) throws(CommandFailure) -> String {
        if let config { return config }
        if let named = terminal.namedSettingsFile, !SetupFiles.exists(named) {
            throw CommandFailure(
                .noSuchThing, "$POSTHOUSE_CONFIG: cannot find \(named); --config would create it")
        }
        return terminal.settingsFile
    }
}

struct NewNode {
    let name: NodeName
    let listen: Endpoint
    let advertise: Endpoint?
    var address: Endpoint { self.advertise ?? self.listen }

    /// - Parameter peer: a node of the cluster, if there is one yet.
    init(_ options: NewNodeOptions, _ settings: Settings, peer: Endpoint?) throws(CommandFailure) {
        self.name = try Self.name(options.node ?? settings.node.name, option: "--node")
        let known = options.listen == nil ? settings.cluster : nil
        if let listen = try options.listen.map(Self.endpoint) ?? known?.listen {
            self.listen = listen
        } else if let peer {
            self.listen = try Self.endpoint(Self.ownAddress(toward: peer))
        } else {
            self.listen = try Self.endpoint(Self.onlyAddress())
        }
        self.advertise = try options.advertise.map(Self.endpoint) ?? known?.advertise
        guard IPAddress(self.address.host)?.isUnspecified != true else {
            throw CommandFailure(
                .usage, "peers cannot reach \(self.address); give their way with --advertise HOST")
        }
    }

    static func name(_ text: String, option: String) throws(CommandFailure) -> String {
        guard Settings.isName(text), !text.hasPrefix(".") else {
            throw CommandFailure(
                .usage, "\(option) takes 1 … 63 letters, digits, \"-\", \"_\", \".\" (not first)")
        }
        return text
    }

    static func endpoint(_ text: String) throws(CommandFailure) -> Endpoint {
        guard let endpoint = Settings.peerEndpoint(text) else {
            throw CommandFailure(
                .usage, "\(text) is not an address; write it like 10.0.0.1 or 10.0.0.1:7650")
        }
        return endpoint
    }

    /// Fails now if the node would not be able to listen.
    func checkPort() throws(CommandFailure) {
        guard let address = IPAddress(self.listen.host) else {
            throw CommandFailure(.usage, "--listen takes an IP address; --advertise takes a name")
        }
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        do {
            try Listener.bind(
                address, port: self.listen.port, on: loop, children: loop,
                initializer: { _ in throw ChannelError.ioOnClosedChannel }
            ).wait().close().wait()
        } catch {
            let cause = (error as? ListenFailure)?.detail ?? "\(error)"
            throw CommandFailure(.configuration, "\(cause); choose another with --listen")
        }
    }

    private static func onlyAddress() throws(CommandFailure) -> String {
        let devices = (try? System.enumerateDevices()) ?? []  // then the operator is asked
        let all = devices.compactMap { $0.address?.ipAddress.flatMap { IPAddress($0) } }
            .filter { !$0.isLoopback && !$0.description.hasPrefix("fe80:") }
        let choice = (all.contains(where: \.isV4) ? all.filter(\.isV4) : all).map(\.description)
        guard choice.count == 1 else {
            let found = choice.isEmpty ? "only loopback" : choice.joined(separator: ", ")
            throw CommandFailure(
                .usage, "name the address for peers with --listen; this machine has \(found)")
        }
        return choice[0]
    }

    /// Connecting a datagram socket sends nothing; the kernel only chooses the source address.
    private static func ownAddress(toward peer: Endpoint) throws(CommandFailure) -> String {
        do {
            let channel = try DatagramBootstrap(group: MultiThreadedEventLoopGroup.singleton)
                .connect(host: peer.host, port: peer.port).wait()
            defer { channel.close(promise: nil) }
            return channel.localAddress?.ipAddress ?? ""
        } catch {
            throw CommandFailure(
                .noNodeReachable, "\(peer.host) is unknown or has no route; check the address")
        }
    }
}
