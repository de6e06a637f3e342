// AdminSocket.swift - the Unix socket in a node's data directory, by which root reaches the node.
//
// Why       it needs no address, token or certificate, so no setting can lock root out.
// Standard  unix(7): a path has at most 107 bytes; SO_PEERCRED.
// See       Docs/Internals/Access.md, "The socket".

import Glibc
package import NIOCore

package final class AdminSocket: Sendable {
    private static let name = "admin.sock"
    private static let pathBytesMax = 107

    /// For messages.
    package let path: String
    /// For bind and connect, while this object lives.
    package let address: String
    /// Open only if `path` is too long.
    private let folder: Int32

    package init(data: String) {
        self.path = "\(data)/\(Self.name)"
        let isShort = self.path.utf8.count <= Self.pathBytesMax
        self.folder = isShort ? -1 : open(data, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        self.address = self.folder < 0 ? self.path : "/proc/self/fd/\(self.folder)/\(Self.name)"
    }

    deinit { if self.folder >= 0 { close(self.folder) } }

    /// Whether a node listens, and this user may connect. A node that was killed leaves its socket.
    package var isOpen: Bool {
        // Root must not follow a link that the relay's user has put there.
        var facts = stat()
        guard lstat(self.address, &facts) == 0, facts.st_mode & S_IFMT == S_IFSOCK,
            let target = try? SocketAddress(unixDomainSocketPath: self.address)  // else too long
        else { return false }
        let probe = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue), 0)
        guard probe >= 0 else { return false }
        defer { close(probe) }
        return target.withSockAddr { connect(probe, $0, socklen_t($1)) == 0 || errno == EAGAIN }
    }

    /// The node also checks each client, so the moment between bind and this call is harmless.
    package func restrict() { chmod(self.address, 0o600) }

    package func remove() { unlink(self.address) }

    /// The client's user, if it is root or this process's own. Call on the channel's loop.
    package static func permittedUser(of channel: any Channel) -> UInt32? {
        var peer: (process: pid_t, user: uid_t, group: gid_t) = (0, .max, .max)
        var size = socklen_t(MemoryLayout.size(ofValue: peer))
        guard let descriptor = channel.descriptor,
            getsockopt(descriptor, SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0,
            peer.user == 0 || peer.user == geteuid()
        else { return nil }
        return peer.user
    }
}
