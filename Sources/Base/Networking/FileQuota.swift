// FileQuota.swift - divides the process's open-file limit among its users.
//
// Connections and journal segments both need file descriptors, and the node stops if the journal
// cannot get one. So SMTP clients, HTTP clients and deliveries have quotas, and the rest is
// reserved for the node.
// Method    the kernel gives each new file the lowest free descriptor, so the number of an accepted
//           socket shows how many files are open. No counter is needed.
// Standard  POSIX.1-2017 §2.14 (lowest number), getrlimit.

import Glibc
package import NIOCore

package struct FileQuota: Equatable, Sendable {
    package enum Limit {
        /// Reserved for the journal (64 MiB per file), DNS queries and peers.
        package static let own = 1000
        /// Connections to the admin interface at once.
        package static let admin = 1024
    }

    /// What the system lets this process open.
    package let total: Int
    /// Client sockets must have descriptors below this.
    package let clients: Int
    /// Connections to other hosts at once.
    package let deliveries: Int
    /// Connections to the admin interface at once.
    package let admin: Int
    /// Connections to the port for applications at once.
    package let api: Int

    /// - Parameter deliveries: connections to other hosts that the settings allow.
    package init(total: Int, deliveries: Int, api: Int = 0) {
        self.total = total
        // With a low limit, clients get half, deliveries a quarter and HTTP three sixteenths.
        self.deliveries = max(1, min(deliveries, total / 4))
        self.admin = max(1, min(Limit.admin, total / 8))
        self.api = min(api, max(1, total / 16))
        self.clients = total - min(self.deliveries + self.admin + self.api + Limit.own, total / 2)
    }

    /// Uses this process's soft limit, which is raised to the hard limit at startup.
    package init(deliveries: Int, api: Int = 0) {
        var limit = rlimit()
        let files = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
        // If the limit cannot be read, assume that there is none.
        let isKnown = getrlimit(files, &limit) == 0
        self.init(
            total: isKnown ? Int(clamping: limit.rlim_cur) : Int(Int32.max), deliveries: deliveries,
            api: api)
    }

    /// Whether the process or the system has no descriptor left.
    package static var isExhausted: Bool {
        guard Sockets.simulated == nil else { return false }
        let descriptor = open("/", O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return errno == EMFILE || errno == ENFILE }
        close(descriptor)
        return false
    }

    /// Raises the soft limit to the hard limit. Returns false on failure.
    package static func raise() -> Bool {
        var limit = rlimit()
        let files = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
        guard getrlimit(files, &limit) == 0 else { return false }
        if limit.rlim_cur >= limit.rlim_max { return true }
        limit.rlim_cur = limit.rlim_max
        return setrlimit(files, &limit) == 0
    }
}

extension Channel {
    /// The socket's descriptor; nil if closed or not a socket. Use only on the event loop.
    package var descriptor: Int32? {
        func read(_ core: some NIOTransportAccessibleChannelCore) -> Int32? {
            do {
                return try core.withUnsafeTransport { $0 as? NIOBSDSocket.Handle }
            } catch {
                return nil  // already closed; the caller will get the close event
            }
        }
        // NIO's `withUnsafeTransportIfAvailable` makes a cast that the runtime does not cache.
        guard let core = self._channelCore as? any NIOTransportAccessibleChannelCore else {
            return nil
        }
        return read(core)
    }
}
