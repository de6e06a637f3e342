// DemoFolder.swift - the demo's directory: authority, certificates, settings, logs, queues.
//
// Gives     the nodes' ports and paths: `DIR/ca/`, `DIR/NAME.toml`, `DIR/NAME.log`, `DIR/NAME/`. An
//           earlier demo's directory is reused, including its queues.
// Limits    ports are below the ephemeral range, so a restarted node finds its ports free.

import CommandIO
import Glibc
import Primitives

/// One node's ports and paths.
struct DemoNode: Sendable {
    var name: String
    /// Nil in a demo with too few nodes to lose a zone.
    var zone: String?
    var smtpPort: Int
    var peerPort: Int
    var adminPort: Int
    /// Where all its mail goes.
    var sinkPort: Int
    var settingsPath: String
    var logPath: String

    var adminURL: String { "http://127.0.0.1:\(self.adminPort)" }
}

struct DemoFolder {
    /// Below the ephemeral ports of Linux, which begin at 32,768.
    private static let ports = 20_000..<32_000
    private static let zoneNames = ["eu-1a", "eu-1b", "eu-1c"]

    let path: String
    /// The demo created the directory and may remove it.
    let isTemporary: Bool
    private(set) var nodes: [DemoNode] = []

    /// The nodes' indexes by zone.
    var zones: [(name: String?, places: [Int])] {
        ([nil] + Self.zoneNames).map { name in
            (name: name, places: self.nodes.indices.filter { self.nodes[$0].zone == name })
        }.filter { !$0.places.isEmpty }
    }

    /// - Parameter directory: nil: a new temporary one.
    init(_ directory: String?) throws(CommandFailure) {
        guard let directory else {
            // Respect the user's TMPDIR.
            let place = getenv("TMPDIR").map { String(cString: $0) } ?? "/tmp"
            var template = Array("\(place)/posthouse-demo.XXXXXX".utf8CString)
            guard mkdtemp(&template) != nil else {
                throw CommandFailure(
                    .inputOutput, "no temporary directory in \(place): \(Self.reason())")
            }
            self.path = String(
                decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
            self.isTemporary = true
            return
        }
        if mkdir(directory, 0o700) != 0 && errno != EEXIST {
            throw CommandFailure(.inputOutput, "cannot make \(directory): \(Self.reason())")
        }
        guard let resolved = realpath(directory, nil) else {
            throw CommandFailure(.inputOutput, "cannot use \(directory): \(Self.reason())")
        }
        self.path = String(cString: resolved)
        free(resolved)
        self.isTemporary = false
    }

    static func reason() -> String { String(cString: strerror(errno)) }

    /// Sets up names, ports and certificates for `count` nodes. Existing files are kept.
    mutating func prepare(
        _ count: Int, dice: inout Generator, terminal: Terminal
    ) throws(CommandFailure) {
        func name(at place: Int) -> String {
            String(UnicodeScalar(UInt8(ascii: "a") + UInt8(place)))
        }
        let authority = self.path + "/ca"
        if access(authority + "/ca.pem", F_OK) != 0 {
            try terminal.runQuietly(["ca", "init", authority])
        }
        if access("\(self.path)/\(name(at: count)).toml", F_OK) == 0 {
            throw CommandFailure(
                .badData,
                "\(self.path) is of a demo with more nodes; give another --dir or more --nodes")
        }
        let isOld = access(self.path + "/a.toml", F_OK) == 0
        var taken: [Int] = []
        for name in (0..<count).map(name) {
            if isOld, access("\(self.path)/\(name).toml", F_OK) != 0 {
                throw CommandFailure(
                    .badData, "\(self.path) is of a demo with fewer nodes; give another --dir")
            }
            if access("\(authority)/\(name).pem", F_OK) != 0 {
                try terminal.runQuietly(
                    ["ca", "issue", authority, "--node", name, "--address", "127.0.0.1"])
            }
            let ports = try Self.freePorts(4, &dice, taken: &taken)
            let zone = Self.zoneNames[self.nodes.count % Self.zoneNames.count]
            self.nodes.append(
                DemoNode(
                    name: name, zone: count < Self.zoneNames.count ? nil : zone, smtpPort: ports[0],
                    peerPort: ports[1], adminPort: ports[2], sinkPort: ports[3],
                    settingsPath: "\(self.path)/\(name).toml",
                    logPath: "\(self.path)/\(name).log"))
        }
    }

    /// Writes the settings of all nodes.
    func writeSettings(dnsPort: Int) throws(CommandFailure) {
        for node in self.nodes {
            try Self.write(self.settings(of: node, dnsPort: dnsPort), to: node.settingsPath)
        }
    }

    static func write(_ text: String, to path: String) throws(CommandFailure) {
        let file = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600)
        guard file >= 0 else {
            throw CommandFailure(.inputOutput, "cannot write \(path): \(Self.reason())")
        }
        defer { close(file) }
        let bytes = Array(text.utf8)
        if Glibc.write(file, bytes, bytes.count) != bytes.count {
            throw CommandFailure(.inputOutput, "cannot write \(path): \(Self.reason())")
        }
    }

    private func settings(of node: DemoNode, dnsPort: Int) -> String {
        let seeds = self.nodes.map { "\"\($0.name)@127.0.0.1:\($0.peerPort)\"" }
            .joined(separator: ", ")
        let cluster = """

            [cluster]
            name = "demo"
            listen = "127.0.0.1:\(node.peerPort)"
            seeds = [\(seeds)]
            ca = "\(self.path)/ca/ca.pem"
            certificate = "\(self.path)/ca/\(node.name).pem"
            key = "\(self.path)/ca/\(node.name).key"

            """
        return """
            # Made by posthouse demo.
            [node]
            name = "\(node.name)"
            hostname = "relay.demo.example"
            zone = "\(node.zone ?? "")"
            data = "\(self.path)/\(node.name)"
            log = "notice"
            \(self.nodes.count > 1 ? cluster : "")
            [[listener]]
            address = "127.0.0.1:\(node.smtpPort)"
            mode = "relay"
            tls = "off"

            [relay]
            allow = ["127.0.0.0/8"]

            [delivery]
            retry = ["1s", "2s", "5s", "15s", "1m"]
            postmaster = "postmaster@demo.example"
            port = \(node.sinkPort)
            ipv6 = false
            messages_per_connection = 1000

            # This server answers 127.0.0.1 for every name.
            [dns]
            servers = ["127.0.0.1@\(dnsPort)"]
            dnssec = false

            [admin]
            listen = "127.0.0.1:\(node.adminPort)"

            """
    }

    private static func freePorts(
        _ count: Int, _ dice: inout Generator, taken: inout [Int]
    ) throws(CommandFailure) -> [Int] {
        var found: [Int] = []
        for _ in 0..<1000 where found.count < count {
            let port = Self.ports.lowerBound + Int(dice.next() % UInt64(Self.ports.count))
            if taken.contains(port) || !Self.isFree(port) { continue }
            found.append(port)
            taken.append(port)
        }
        guard found.count == count else {
            throw CommandFailure(.inputOutput, "no free ports between \(Self.ports)")
        }
        return found
    }

    private static func isFree(_ port: Int) -> Bool {
        let file = socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard file >= 0 else { return false }
        defer { close(file) }
        var on: Int32 = 1
        setsockopt(file, SOL_SOCKET, SO_REUSEADDR, &on, 4)
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = in_port_t(port).bigEndian
        address.sin_addr.s_addr = in_addr_t(0x7F00_0001).bigEndian
        return withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(file, $0, socklen_t(MemoryLayout<sockaddr_in>.size)) == 0
            }
        }
    }

    /// The newest lines of a node's log.
    func lastLines(of node: DemoNode, _ count: Int = 8) -> String {
        let file = open(node.logPath, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return "" }
        defer { close(file) }
        let end = lseek(file, 0, SEEK_END)
        _ = lseek(file, max(0, end - 16_384), SEEK_SET)
        var bytes = [UInt8](repeating: 0, count: 16_384)
        let got = read(file, &bytes, bytes.count)
        let lines = String(decoding: bytes.prefix(max(0, got)), as: UTF8.self)
            .split(separator: "\n").suffix(count)
        return lines.map { "    " + $0 }.joined(separator: "\n")
    }

    /// Removes the directory with everything in it.
    ///
    /// - Returns: false: some of it is still there.
    func remove() -> Bool { Self.remove(self.path) }

    private static func remove(_ path: String) -> Bool {
        // First as a file, so that a symbolic link goes and is not followed.
        if unlink(path) == 0 { return true }
        guard errno == EISDIR else { return false }
        let isEmpty = Self.names(in: path).allSatisfy { Self.remove(path + "/" + $0) }
        return isEmpty && rmdir(path) == 0
    }

    /// Empty if the directory cannot be read.
    static func names(in path: String) -> [String] {
        guard let folder = opendir(path) else { return [] }
        var names: [String] = []
        while let entry = readdir(folder)?.pointer(to: \.d_name.0) {
            let name = String(cString: entry)
            if name != "." && name != ".." { names.append(name) }
        }
        closedir(folder)
        return names
    }
}
