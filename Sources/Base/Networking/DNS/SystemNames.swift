// SystemNames.swift - parses resolv.conf and the hosts file.
//
// Takes     the files' text.
// Gives     DNS servers, the search list, addresses of a name.
// Standard  resolv.conf(5), hosts(5).

import Glibc
package import Primitives

/// A DNS server's address: "192.0.2.53", "127.0.0.1@5353", "fe80::1%eth0".
package struct DNSServerAddress: Hashable, Sendable, CustomStringConvertible {
    package let address: IPAddress
    package let port: UInt16
    /// The interface of a link-local address; otherwise empty.
    package let interface: String

    package init?(_ text: some StringProtocol) {
        let parts = text.split(separator: "@", omittingEmptySubsequences: false)
        guard let first = parts.first, parts.count <= 2 else { return nil }
        let names = first.split(separator: "%", omittingEmptySubsequences: false)
        guard let address = names.first.flatMap({ IPAddress($0) }) else { return nil }
        if names.count > 1 {
            // Names of interfaces have at most 15 bytes.
            guard names.count == 2, !address.isV4, (1...15).contains(names[1].utf8.count) else {
                return nil
            }
        }
        let port = parts.count == 2 ? UInt16(parts[1]) : 53
        guard let port, port > 0 else { return nil }
        self.address = address
        self.port = port
        self.interface = names.count == 2 ? String(names[1]) : ""
    }

    /// A server on this machine.
    static let own = DNSServerAddress(IPAddress(v4: 0x7F00_0001))

    private init(_ address: IPAddress) {
        self.address = address
        self.port = 53
        self.interface = ""
    }

    package var description: String {
        let place = self.interface.isEmpty ? "" : "%\(self.interface)"
        return "\(self.address)\(place)" + (self.port == 53 ? "" : "@\(self.port)")
    }
}

/// resolv.conf.
struct SystemNames: Equatable, Sendable {
    enum Limit {
        /// As many as `dns.servers` may have.
        static let servers = 16
        /// glibc has had no limit since 2.26; before that it was six.
        static let search = 32
        /// glibc's limit for `ndots`.
        static let dots = 15
    }

    /// In their order.
    var servers: [DNSServerAddress] = []
    var search: [String] = []
    /// `ndots`: a name with at least this many dots is first queried unchanged.
    var dots = 1

    /// - Parameter hostName: of this machine; its domain is searched if the file names none.
    init(_ text: String, hostName: String = "") {
        var hasSearch = false
        for line in text.split(whereSeparator: \.isNewline) {
            let words = line.split(whereSeparator: { $0 == " " || $0 == "\t" })
            // A keyword must start its line. Comments (# or ;) match no keyword.
            guard let keyword = words.first, line.first == keyword.first else { continue }
            switch keyword {
            case "nameserver":
                guard words.count > 1, let server = DNSServerAddress(words[1]),
                    self.servers.count < Limit.servers
                else { continue }
                self.servers.append(server)
            case "domain", "search":
                // The last one counts.
                hasSearch = true
                self.search = words.dropFirst().prefix(keyword == "domain" ? 1 : Limit.search)
                    .map { Self.withoutFinalDot($0) }.filter { !$0.isEmpty }
            case "options":
                for word in words where word.hasPrefix("ndots:") {
                    guard let dots = Int(word.dropFirst(6)) else { continue }
                    self.dots = min(max(0, dots), Limit.dots)
                }
            case _: continue
            }
        }
        if !hasSearch, let dot = hostName.firstIndex(of: ".") {
            let domain = Self.withoutFinalDot(hostName[dot...].dropFirst())
            self.search = domain.isEmpty ? [] : [domain]
        }
    }

    /// The names to try for `name`, in order, until one has an address.
    func candidates(for name: String) -> [String] {
        if name.hasSuffix(".") { return [Self.withoutFinalDot(name)] }
        let completed = self.search.map { "\(name).\($0)" }
        let dots = name.utf8.count { $0 == UInt8(ascii: ".") }
        return dots >= self.dots ? [name] + completed : completed + [name]
    }

    fileprivate static func withoutFinalDot(_ name: some StringProtocol) -> String {
        String(name.hasSuffix(".") ? name.dropLast() : name[...])
    }
}

/// resolv.conf as it is now, whether it is changed in place, replaced, or reached by a link.
struct WatchedNames {
    /// How often the file is checked while lookups are active.
    static let interval = Duration.seconds(1)

    let path: String
    private(set) var names: SystemNames
    private var stamp: FileStamp
    private var lastLook = Instant.zero

    init(_ path: String) {
        self.path = path
        self.stamp = FileStamp(path)
        self.names = Self.read(path)
        // As the C library does (resolv.conf(5)).
        if self.names.servers.isEmpty { self.names.servers = [.own] }
    }

    /// Reloads a changed file. A file without servers is ignored: it is probably being written.
    mutating func hasChanged(at now: Instant) -> Bool {
        guard now - self.lastLook >= Self.interval else { return false }
        self.lastLook = now
        let stamp = FileStamp(self.path)
        guard stamp != self.stamp else { return false }
        self.stamp = stamp
        let names = Self.read(self.path)
        guard !names.servers.isEmpty, names != self.names else { return false }
        self.names = names
        return true
    }

    private static func read(_ path: String) -> SystemNames {
        SystemNames(SystemFile.text(path) ?? "", hostName: SystemFile.hostName())
    }
}

/// /etc/hosts.
enum HostsFile {
    /// The addresses of `name` in the order of the lines; a line may be as long as it likes.
    static func addresses(of name: String, in text: String) -> [IPAddress] {
        let wanted = SystemNames.withoutFinalDot(name).lowercased()
        var found: [IPAddress] = []
        for line in text.utf8.split(separator: UInt8(ascii: "\n")) {
            let words = line.prefix { $0 != UInt8(ascii: "#") }
                .split { $0 == UInt8(ascii: " ") || $0 == UInt8(ascii: "\t") || $0 == 0x0D }
            guard let first = words.first,
                words.dropFirst().contains(where: { Self.isEqual($0, wanted) }),
                let address = IPAddress(String(decoding: first, as: UTF8.self)),
                !found.contains(address)
            else { continue }
            found.append(address)
        }
        return found
    }

    private static func isEqual(_ word: some Collection<UInt8>, _ wanted: String) -> Bool {
        word.elementsEqual(wanted.utf8) { byte, other in
            ((0x41...0x5A).contains(byte) ? byte | 0x20 : byte) == other
        }
    }
}

/// Small files of the system, read as a whole.
enum SystemFile {
    /// Longer files are truncated. This holds about a million names.
    static let bytesMax = 32 << 20

    /// Nil: it cannot be read.
    static func text(_ path: String) -> String? {
        guard let file = fopen(path, "re") else { return nil }
        defer { fclose(file) }
        var text: [UInt8] = []
        while text.count < Self.bytesMax {
            let count = withUnsafeTemporaryAllocation(byteCount: 65_536, alignment: 1) { buffer in
                let count = fread(buffer.baseAddress, 1, buffer.count, file)
                text.append(contentsOf: buffer[..<count])
                return count
            }
            if count == 0 { break }
        }
        return String(decoding: text, as: UTF8.self)
    }

    /// This machine's name as the kernel has it.
    static func hostName() -> String {
        var name = [CChar](repeating: 0, count: 256)
        guard gethostname(&name, name.count - 1) == 0 else { return "" }
        let bytes = name.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }
        return String(decoding: bytes, as: UTF8.self)
    }
}
