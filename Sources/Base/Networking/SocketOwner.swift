// SocketOwner.swift - finds the local user who owns the client end of a connection.
//
// Takes     both addresses of a connection that was accepted here.
// Gives     the user id of the client's socket; nil if the client is remote or the kernel does not
//           report it.
// Standard  proc(5), /proc/net/tcp: addresses are hexadecimal words in host byte order.

import Glibc
package import NIOCore
import NIOPosix
import Primitives

package enum SocketOwner {
    /// One line of the table is about 150 bytes: half a million connections.
    private static let tableBytesMax = 64 << 20

    /// If the kernel cannot be asked for one socket, reads its whole table on a thread of its own.
    package static func user(
        of client: SocketAddress, connectedTo server: SocketAddress
    ) async -> UInt32? {
        guard let client = Place(client), let server = Place(server) else { return nil }
        switch SocketLookup.owner(of: client, to: server) {
        case .user(let user): return user
        case .nobody: return nil
        case .unknown: break
        }
        do {
            return try await NIOThreadPool.singleton.runIfActive {
                for table in ["/proc/net/tcp", "/proc/net/tcp6"] {
                    guard let bytes = Self.read(table) else { continue }
                    if let user = Self.user(in: bytes, from: client, to: server) { return user }
                }
                return nil
            }
        } catch {
            return nil  // the process is exiting
        }
    }

    /// The user's name from passwd(5), or else the uid.
    package static func name(ofUser user: UInt32) async -> String {
        await Self.lookUpName(ofUser: user) ?? "uid \(user)"
    }

    /// The uid if the user has no entry, and nil if the lookup fails. Runs on the thread pool,
    /// because accounts may come from a slow directory server.
    package static func lookUpName(ofUser user: UInt32) async -> String? {
        do {
            return try await NIOThreadPool.singleton.runIfActive { () -> String? in
                var account = passwd()
                var found: UnsafeMutablePointer<passwd>?
                var texts = [CChar](repeating: 0, count: 16_384)
                guard getpwuid_r(user, &account, &texts, texts.count, &found) == 0 else {
                    return nil
                }
                guard found != nil, let name = account.pw_name else { return "uid \(user)" }
                return String(cString: name)
            }
        } catch {
            return nil  // the process is exiting
        }
    }

    /// An address with its port; IPv4 in IPv6 counts as IPv4.
    struct Place: Equatable {
        var address: IPAddress
        var port: Int

        init(_ address: IPAddress, _ port: Int) {
            self.address = address
            self.port = port
        }

        init?(_ address: SocketAddress) {
            guard let port = address.port, let ip = address.ipAddress.flatMap({ IPAddress($0) })
            else { return nil }
            self.init(ip, port)
        }

        /// `0100007F:1F90`, or 32 digits before the colon.
        init?(_ field: Substring) {
            let parts = field.split(separator: ":")
            guard parts.count == 2, let port = Int(parts[1], radix: 16) else { return nil }
            var words: [UInt64] = []
            var digits = parts[0]
            while !digits.isEmpty {
                guard let word = UInt32(digits.prefix(8), radix: 16) else { return nil }
                digits = digits.dropFirst(8)
                words.append(UInt64(UInt32(bigEndian: word)))
            }
            switch words.count {
            case 1: self.init(IPAddress(v4: UInt32(words[0])), port)
            case 4:
                self.init(
                    IPAddress(v6: words[0] << 32 | words[1], words[2] << 32 | words[3]), port)
            case _: return nil
            }
        }
    }

    static func user(in table: [UInt8], from client: Place, to server: Place) -> UInt32? {
        for line in table.split(separator: UInt8(ascii: "\n")).dropFirst() {
            let fields = String(decoding: line, as: UTF8.self).split(separator: " ")
            guard fields.count > 7, Place(fields[1]) == client, Place(fields[2]) == server else {
                continue
            }
            // A socket that its program has closed has no inode, and may be listed as root's.
            return fields.dropFirst(9).first == "0" ? nil : UInt32(fields[7])
        }
        return nil
    }

    /// Files in /proc report no size, so read until EOF.
    private static func read(_ path: String) -> [UInt8]? {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return nil }
        defer { close(file) }
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 64 << 10)
        while bytes.count < Self.tableBytesMax {
            let count = Glibc.read(file, &chunk, chunk.count)
            if count < 0 && errno == EINTR { continue }
            if count <= 0 { return count == 0 ? bytes : nil }
            bytes += chunk[..<count]
        }
        return nil
    }
}
