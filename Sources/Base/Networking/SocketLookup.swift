// SocketLookup.swift - asks the kernel about one TCP socket, at a cost that others do not raise.
//
// Standard  sock_diag(7): `inet_diag_req_v2` and `inet_diag_msg`, each after an `nlmsghdr`.

import Glibc
import Primitives

enum SocketLookup {
    enum Answer: Equatable {
        case user(UInt32)
        /// Its program has closed it, or the kernel has offered a listener in its place.
        case nobody
        /// There is no such socket, or the kernel lacks this interface. It does not say which.
        case unknown
    }

    private static let sockDiag: Int32 = 4
    private static let byFamily: UInt16 = 20
    private static let headerBytes = 16

    static func owner(of client: SocketOwner.Place, to server: SocketOwner.Place) -> Answer {
        guard client.address.isV4 == server.address.isV4 else { return .nobody }
        let type = Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue)
        let link = socket(AF_NETLINK, type, Self.sockDiag)
        guard link >= 0 else { return .unknown }
        defer { close(link) }
        let request = Self.request(client, server)
        var reply = [UInt8](repeating: 0, count: 1024)
        // The kernel answers within `send`.
        guard send(link, request, request.count, 0) == request.count else { return .unknown }
        let count = recv(link, &reply, reply.count, Int32(MSG_DONTWAIT))
        return reply.prefix(max(0, count)).withUnsafeBytes(Self.answer)
    }

    private static func request(_ own: SocketOwner.Place, _ other: SocketOwner.Place) -> [UInt8] {
        func raw(_ value: some FixedWidthInteger) -> [UInt8] {
            withUnsafeBytes(of: value) { Array($0) }
        }
        var body = [UInt8(own.address.isV4 ? AF_INET : AF_INET6), UInt8(IPPROTO_TCP), 0, 0]
        body += raw(UInt32.max)  // in any state
        for place in [own, other] { body += raw(UInt16(place.port).bigEndian) }
        for place in [own, other] {
            body += place.address.bytes + [UInt8](repeating: 0, count: place.address.isV4 ? 12 : 0)
        }
        body += raw(UInt32(0)) + raw(UInt64.max)  // on any interface, with no cookie
        var header = raw(UInt32(Self.headerBytes + body.count)) + raw(Self.byFamily)
        header += raw(UInt16(1)) + raw(UInt64(0))  // a request, with no number
        return header + body
    }

    private static func answer(_ reply: UnsafeRawBufferPointer) -> Answer {
        guard reply.count >= Self.headerBytes + 72,
            reply.loadUnaligned(fromByteOffset: 4, as: UInt16.self) == Self.byFamily
        else { return .unknown }
        let user = reply.loadUnaligned(fromByteOffset: Self.headerBytes + 64, as: UInt32.self)
        let inode = reply.loadUnaligned(fromByteOffset: Self.headerBytes + 68, as: UInt32.self)
        let isListener = reply[Self.headerBytes + 1] == UInt8(TCP_LISTEN)
        return isListener || inode == 0 ? .nobody : .user(user)
    }
}
