// Installation.swift - this machine's settings file, and what setup, init and join put beside it.
//
// Order     the settings are written last. Until then the machine is what it was.

import CLI
import CommandIO
import DNSPlanning
import Glibc
import Networking
import NodeAPI
import OpenSSL
import Primitives
import Settings
import SettingsFiles

struct Installation {

    /// Absolute.
    let file: String
    let hasFile: Bool
    /// Defaults if there is no file.
    private(set) var settings = Settings()

    var isUsual: Bool { self.file == SetupFiles.systemSettings }
    var folder: String { SetupFiles.parent(of: self.file) }
    var dropIn: String { self.folder + "/posthouse.d/cluster.toml" }
    var addressFile: String { self.folder + "/posthouse.d/public-address.toml" }
    var firstListener: String { self.isUsual ? "127.0.0.1:25" : "127.0.0.1:2525" }
    /// For a command that we suggest.
    var option: String { self.isUsual ? "" : " --config \(self.file)" }
    func pki(_ name: String) -> String { "\(self.folder)/pki/\(name)" }

    init(_ path: String, _ terminal: Terminal) throws(CommandFailure) {
        self.file = try SetupFiles.absolute(path)
        self.hasFile = try SetupFiles.read(self.file) != nil
        guard !self.hasFile else {
            self.settings = try self.load(terminal)
            return
        }
        self.settings.node.hostname = Self.systemHostname
        self.settings.node.name = String(self.settings.node.hostname.prefix { $0 != "." })
        if !self.isUsual { self.settings.node.data = self.folder + "/data" }
    }

    static var systemHostname: String {
        var bytes = [CChar](repeating: 0, count: 256)
        gethostname(&bytes, bytes.count - 1)
        let text = bytes.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)).utf8Text
        return Settings.peerEndpoint(text)?.host ?? "localhost"
    }

    /// Runs the steps of setup, init or join, one command at a time.
    static func change(
        _ path: String, _ terminal: Terminal, _ steps: (Installation) throws(CommandFailure) -> Void
    ) throws(CommandFailure) {
        do throws(CommandFailure) {
            let folder = SetupFiles.parent(of: path)
            try SetupFiles.makeFolder(folder, mode: 0o755)
            guard access(folder, W_OK) == 0 else { throw SetupFiles.failure("write", folder) }
            let lock = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
            guard lock >= 0 else { throw SetupFiles.failure("read", folder) }
            defer { close(lock) }
            guard flock(lock, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK else {
                throw CommandFailure(
                    .tryAgain, "another init or join is running, or a setup; wait for it")
            }
            try steps(Installation(path, terminal))
        } catch {
            throw CommandFailure(error.status, Human.safe(error.message))
        }
    }

    private func load(_ terminal: Terminal) throws(CommandFailure) -> Settings {
        do {
            return try NodeSettings.load(self.file, terminal)
        } catch {
            throw CommandFailure(.configuration, "correct the settings and repeat this command")
        }
    }

    /// The key that an earlier run has stored, else a new one.
    func nodeKey() throws(CommandFailure) -> KeyPair {
        let stored = try SetupFiles.read(self.pki("node.key"))
        do {
            return try KeyPair(privateKey: stored)
        } catch {
            throw CommandFailure(
                .badData, "\(self.pki("node.key")): \(error.detail); move the file away")
        }
    }

    /// Writes a file of pki/. One with other content is kept under another name.
    func store(_ name: String, _ text: String, for data: DataDirectory) throws(CommandFailure) {
        let path = self.pki(name)
        try SetupFiles.makeFolder(SetupFiles.parent(of: path), mode: 0o755)
        if let old = try SetupFiles.read(path), old != text {
            try SetupFiles.write("\(path).\(SHA256.shortHex(old).prefix(8)).old", old, mode: 0o600)
        }
        guard name.hasSuffix(".key") else { return try SetupFiles.write(path, text, mode: 0o644) }
        try SetupFiles.write(path, text, mode: 0o600, owner: data.owner.map { ($0.user, $0.group) })
    }

    /// The lines of the drop-in that every node has. They end within `[cluster]`.
    func lines(for node: NewNode, cluster: String, seeds: [String]) -> [String] {
        let advertise = node.advertise.map { [Settings.line("advertise", "\($0)")] } ?? []
        return [
            "[node]", Settings.line("name", node.name), "", "[cluster]",
            Settings.line("name", cluster), Settings.line("seeds", seeds),
            Settings.line("ca", self.pki("ca.pem")),
            Settings.line("certificate", self.pki("node.pem")),
            Settings.line("key", self.pki("node.key")), Settings.line("listen", "\(node.listen)"),
        ] + advertise
    }

    /// Refuses a directory that belongs to a node with other settings.
    func ownDataDirectory() throws(CommandFailure) -> DataDirectory {
        let data = try DataDirectory(self)
        guard self.hasFile || !data.hasIdentity else {
            throw CommandFailure(
                .configuration, "\(data.path) belongs to a node; give its settings with --config")
        }
        return data
    }

    /// Writes the drop-in, and takes it back if the settings as a whole are then invalid.
    func commit(_ lines: [String], _ data: DataDirectory, _ terminal: Terminal)
        throws(CommandFailure)
    {
        let folder = SetupFiles.parent(of: self.dropIn)
        let owner = data.owner.map { (uid_t(0), $0.group) }
        var files = [(self.dropIn, lines.joined(separator: "\n") + "\n")]
        if !self.hasFile { files.append((self.file, self.firstFile)) }
        try SetupFiles.makeFolder(folder, mode: 0o755)
        var before: [(path: String, text: String?)] = []
        do throws(CommandFailure) {
            for (path, text) in files {
                before.append((path, try SetupFiles.read(path)))
                try SetupFiles.write(path, text, mode: 0o640, owner: owner)
            }
            _ = try self.load(terminal)
        } catch {
            for (path, text) in before.reversed() {
                if let text {
                    try SetupFiles.write(path, text, mode: 0o640, owner: owner)
                } else {
                    unlink(path)
                }
            }
            throw error
        }
    }

    /// Creates the settings file with this host name, or changes the name in the existing files.
    ///
    /// - Parameter publicAddresses: empty keeps those that the settings have.
    func write(hostname: String, publicAddresses: [String], _ terminal: Terminal)
        throws(CommandFailure)
    {
        let data = try self.ownDataDirectory()
        var named = self
        named.settings.node.hostname = hostname
        var files: [(path: String, text: String)] = []
        if !publicAddresses.isEmpty {
            let line = Settings.line("public_address", publicAddresses)
            files.append((self.addressFile, "# Written by posthouse setup.\n[delivery]\n\(line)\n"))
        }
        if !self.hasFile {
            named.settings.relay.dropFolder = try data.makeDropFolder(
                isUsual: self.isUsual, terminal)
            files.append((self.file, named.firstFile))
        } else if hostname != self.settings.node.hostname {
            try self.rename(to: hostname, terminal)
        }
        for (path, text) in files {
            try SetupFiles.makeFolder(SetupFiles.parent(of: path), mode: 0o755)
            try SetupFiles.write(
                path, text, mode: 0o640, owner: data.owner.map { (uid_t(0), $0.group) })
            terminal.tell("wrote \(path)")
        }
    }

    /// Edits the host name where it stands.
    private func rename(to hostname: String, _ terminal: Terminal) throws(CommandFailure) {
        // `try?`: the files have just been loaded.
        let naming = try? SettingsParser.documents(self.file, .system).last {
            !Reading([$0], mainFile: "", isLayer: true).settings.node.hostname.isEmpty
        }
        let original = naming?.file ?? self.file
        guard let target = realpath(original, nil) else {
            throw SetupFiles.failure("read", original)
        }
        var path = String(cString: target)
        free(target)
        var text = SavedText.readLeniently(Array((try SetupFiles.read(path) ?? "").utf8))
        // The next start would overwrite a file that is made from variables.
        if text.hasPrefix(RelayOptions.heading) {
            path = self.folder + "/posthouse.d/name.toml"
            text = ""
        }
        do {
            var edited = try SettingsText(text, name: path)
            try edited.set(SettingKey("node.hostname"), to: hostname, folder: "/")
            text = edited.text
        } catch {
            throw CommandFailure(.configuration, "\(path): \(error)")
        }
        try SetupFiles.write(path, text, like: original)
        terminal.tell("wrote \(path)")
    }

    /// Returns the public addresses to store. Behind NAT, they come from the DNS or from the
    /// operator, unless the settings or the options state them. No outside service is asked.
    func publicAddresses(
        given: [String], hostname: String, domain: String, ask: (String) -> String?
    ) throws(CommandFailure) -> [String] {
        let delivery = self.settings.delivery
        let bound = delivery.source.compactMap { IPAddress($0) }
        var node = SendingSources.Node(name: self.settings.node.name, helo: hostname)
        node.local = Interfaces.addresses ?? []
        node.routed = Interfaces.routedAddresses
        let visible = bound.isEmpty ? node.systemSources.filter(\.isV4) : bound
        guard given.isEmpty, delivery.publicAddresses.isEmpty, self.settings.pools.isEmpty,
            !visible.contains(where: \.isPublic)
        else { return try Self.checkedPublicAddresses(given) }
        var found: IPAddress?
        if Settings.isPublic(hostname: hostname) {
            found = try DNSClient(self.settings).compute {
                // After a failed lookup, the operator is asked.
                try? SendingSources.confirmedAddress(of: hostname, domain: domain, $0)
            }
        }
        let question = "This machine is behind NAT. Its public address [not known yet]"
        return try Self.checkedPublicAddresses((found?.description ?? ask(question)).asArray)
    }

    /// Checks the values of `--public-address`, and returns them in their usual spelling.
    static func checkedPublicAddresses(_ given: [String]) throws(CommandFailure) -> [String] {
        try given.map { text throws(CommandFailure) in
            guard let address = IPAddress(text), !address.isPrivate, !address.isUnspecified else {
                throw CommandFailure(
                    .usage,
                    "\(text) is no public IP address; give the one that your router has on the "
                        + "Internet")
            }
            return address.description
        }
    }

    /// A relay for this machine only.
    private var firstFile: String {
        let node = self.settings.node
        let drop = self.settings.relay.dropFolder
        let relay = drop.isEmpty ? "" : "\n[relay]\n\(Settings.line("drop_folder", drop))\n"
        return [
            "# All settings: posthouse docs settings. Files in posthouse.d override this one.",
            "[node]", Settings.line("name", node.name), Settings.line("hostname", node.hostname),
            Settings.line("data", node.data), "", "[[listener]]",
            Settings.line("address", self.firstListener), "",
        ].joined(separator: "\n") + relay
    }
}
