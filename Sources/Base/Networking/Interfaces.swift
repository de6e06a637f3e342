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

    /// The local IPv4 address of the route to the Internet, or nil if there is no such route.
    package static var routedAddress: IPAddress? {
        guard Sockets.simulated == nil else { return nil }
        let probe = socket(AF_INET, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard probe >= 0 else { return nil }
        defer { close(probe) }
        // Connecting a datagram socket chooses the route, and sends nothing.
        let isRouted = Self.anyHost.withSockAddr { connect(probe, $0, socklen_t($1)) == 0 }
        // A sockaddr_in is read by position, since its members may belong to a C module of NIO's.
        var words: [UInt32] = [0, 0, 0, 0]
        var size = socklen_t(MemoryLayout<sockaddr_in>.size)
        let isNamed = words.withUnsafeMutableBytes { bytes in
            bytes.withMemoryRebound(to: sockaddr.self) { getsockname(probe, $0.baseAddress, &size) }
                == 0
        }
        return isRouted && isNamed ? IPAddress(v4: UInt32(bigEndian: words[1])) : nil
    }

    /// This is the address of a.root-servers.net.
    private static let anyHost = IPAddress(v4: 0xC629_0004).socketAddress(port: 25)
}
