// Interfaces.swift - the addresses that this machine has.

import Glibc
import NIOCore
package import Primitives

package enum Interfaces {
    /// Nil if the system does not say.
    package static var addresses: [IPAddress]? {
        if let sockets = Sockets.simulated { return sockets.localAddresses }
        do {
            return try System.enumerateDevices().compactMap {
                $0.address?.ipAddress.flatMap { IPAddress($0) }
            }
        } catch {
            return nil
        }
    }

    /// The address from which the system sends to the Internet by IPv4, if it has such a route.
    package static var routedAddress: IPAddress? { Self.source(to: Self.anyHost.v4) }

    /// The source addresses of this machine's routes to the Internet, for IPv4 and IPv6.
    package static var routedAddresses: [IPAddress] {
        [Self.anyHost.v4, Self.anyHost.v6].compactMap(Self.source)
    }

    private static func source(to host: IPAddress) -> IPAddress? {
        guard Sockets.simulated == nil else { return nil }
        let kind = Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue)
        let probe = socket(host.isV4 ? AF_INET : AF_INET6, kind, 0)
        guard probe >= 0 else { return nil }
        defer { close(probe) }
        // Connecting a datagram socket chooses the route, and sends nothing.
        let isRouted = host.socketAddress(port: 25).withSockAddr {
            connect(probe, $0, socklen_t($1)) == 0
        }
        // The address is read by position, since its members may belong to a C module of NIO's.
        var words: [UInt64] = [0, 0, 0, 0]
        var size = socklen_t(words.count * MemoryLayout<UInt64>.size)
        let isNamed = words.withUnsafeMutableBytes { bytes in
            getsockname(probe, bytes.baseAddress?.assumingMemoryBound(to: sockaddr.self), &size)
                == 0
        }
        guard isRouted, isNamed else { return nil }
        return host.isV4
            ? IPAddress(v4: UInt32(truncatingIfNeeded: words[0].bigEndian))
            : IPAddress(v6: words[1].bigEndian, words[2].bigEndian)
    }

    /// These are the addresses of a.root-servers.net.
    private static let anyHost = (
        v4: IPAddress(v4: 0xC629_0004), v6: IPAddress(v6: 0x2001_0503_BA3E_0000, 0x2_0030)
    )
}
