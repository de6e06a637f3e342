// PostfixHost.swift - what Postfix takes from its machine: networks, accounts, parameters.
//
// Never     takes them for a copy of the configuration, which may come from another machine.

import Glibc
import Primitives

struct PostfixHost {
    /// The configuration lies where Postfix reads it.
    let isOwn: Bool

    init(directory: String) {
        self.isOwn = ["/etc/", "/usr/local/etc/"].contains(where: directory.hasPrefix)
    }

    var accounts: [(name: String, home: String?)] {
        guard self.isOwn else { return [("root", nil)] }
        var accounts: [(name: String, home: String?)] = []
        setpwent()
        defer { endpwent() }
        while let account = getpwent()?.pointee {
            accounts.append((String(cString: account.pw_name), String(cString: account.pw_dir)))
        }
        return accounts
    }

    /// The names of the parameters that this machine's Postfix has. Nil: they are not known.
    var parameters: Set<Substring>? {
        guard self.isOwn, let output = popen("/usr/sbin/postconf -dH 2>/dev/null", "r") else {
            return nil
        }
        var bytes: [UInt8] = []
        while let byte = UInt8(exactly: fgetc(output)) { bytes.append(byte) }
        let names = Set(String(decoding: bytes, as: UTF8.self).split(separator: "\n"))
        return pclose(output) == 0 && names.contains("relayhost") ? names : nil
    }

    /// The addresses of the interfaces that are up, with their prefixes. Nil: they are not known.
    var interfaces: [(address: IPAddress, prefix: Int)]? {
        var first: UnsafeMutablePointer<ifaddrs>?
        guard self.isOwn, getifaddrs(&first) == 0, let first else { return nil }
        defer { freeifaddrs(first) }
        return sequence(first: first, next: \.pointee.ifa_next).compactMap { entry in
            guard entry.pointee.ifa_flags & UInt32(IFF_UP) != 0,
                let address = Self.address(entry.pointee.ifa_addr),
                let mask = Self.address(entry.pointee.ifa_netmask)
            else { return nil }
            return (address, mask.bytes.map(\.nonzeroBitCount).reduce(0, +))
        }
    }

    private static func address(_ socket: UnsafeMutablePointer<sockaddr>?) -> IPAddress? {
        guard let socket else { return nil }
        var text = [UInt8](repeating: 0, count: 100)
        let size = socklen_t(MemoryLayout<sockaddr_in6>.size)
        guard getnameinfo(socket, size, &text, socklen_t(text.count), nil, 0, NI_NUMERICHOST) == 0
        else { return nil }
        let name = text.prefix { $0 != 0 && $0 != UInt8(ascii: "%") }
        return IPAddress(String(decoding: name, as: UTF8.self))
    }
}
