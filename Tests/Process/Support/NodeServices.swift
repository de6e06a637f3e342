// NodeServices.swift - what nodes depend on: each has a resolver and a trust store of its own.
//
// Gives     a route for `domain` that needs both. It leads to the sink by name, through a TLS front
//           whose certificate is verified. Other mail needs neither.

import Foundation

final class NodeServices {
    static let domain = "verified.example"
    static let filterPort = 8891
    private static let host = "sink.verified.example"
    private static let tlsPort = 465

    let resolvers: [NameServer]
    private let folder: Folder
    private let front: ChildProcess

    /// Changes the nodes' settings, so it comes before their start.
    init(_ fleet: Fleet, _ network: NodeNetwork, _ sink: Sink) throws {
        try need("haproxy", package: "haproxy")
        let folder = try Folder()
        self.folder = folder
        let certificate = folder.path + "/sink.pem"
        try network.outside.call(
            "openssl", "req", "-x509", "-newkey", "ed25519", "-noenc", "-subj", "/CN=sink",
            "-addext", "subjectAltName=DNS:\(Self.host)", "-out", certificate, "-keyout",
            certificate + ".key")
        let settings = """
            global
                maxconn 400
            listen sink
                bind \(NodeNetwork.outsideAddress):\(Self.tlsPort) ssl crt \(certificate)
                server sink \(NodeNetwork.outsideAddress):\(sink.port)

            """
        let entering = network.outside.entering
        self.front = try ChildProcess(
            entering[0], [entering[1], "haproxy", "-db", "-f", folder.write("front", settings)])
        self.resolvers = try network.nodes.map { try NameServer(space: $0) }
        for (place, node) in fleet.nodes.enumerated() {
            self.setResolver(place, lies: false)
            try self.setTrustStore(place, isEmpty: false)
            node.settings.dnsPort = self.resolvers[place].port
            node.settings.environment["SSL_CERT_FILE"] = folder.path + "/trust\(place)"
            node.settings.environment["SSL_CERT_DIR"] = folder.path
            node.settings.routes += """

                [[route]]
                domains = ["\(Self.domain)"]
                via = "smtps://\(Self.host):\(Self.tlsPort)"
                tls = "verify"

                """
        }
    }

    func setResolver(_ place: Int, lies: Bool) {
        self.resolvers[place].set(Self.host, lies ? nil : NodeNetwork.outsideAddress)
    }

    func setTrustStore(_ place: Int, isEmpty: Bool) throws {
        let certificate = try String(
            contentsOfFile: self.folder.path + "/sink.pem", encoding: .utf8)
        try self.folder.write("trust\(place)", isEmpty ? "" : certificate, options: .atomic)
    }

    /// A milter that asks for no stage but the end of each message, and lets all mail pass.
    static func filter(in space: NetworkSpace) throws -> Listener {
        try Listener(port: Self.filterPort, space: space) { connection in
            defer { connection.close() }
            // A node that has hung up needs no answer.
            try? Self.answerAsFilter(connection)
        }
    }

    private static func answerAsFilter(_ connection: Connection) throws {
        let options: [UInt8] = [
            0, 0, 0, 13, UInt8(ascii: "O"), 0, 0, 0, 6, 0, 0, 0, 0, 0, 0, 3, 127,
        ]
        let goOn: [UInt8] = [0, 0, 0, 1, UInt8(ascii: "c")]
        var input: [UInt8] = []
        while let more = try connection.receive() {
            input += more
            while input.count > 4 {
                let end = 4 + input[..<4].reduce(0) { $0 << 8 | Int($1) }
                guard input.count >= end else { break }
                if input[4] == UInt8(ascii: "O") { try connection.send(options) }
                if input[4] == UInt8(ascii: "E") { try connection.send(goOn) }
                input.removeFirst(end)
            }
        }
    }
}
