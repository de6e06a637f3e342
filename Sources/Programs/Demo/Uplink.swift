// Uplink.swift - one node's way to the providers, which can be closed as a hoster closes port 25.
//
// Gives     the node a port of its own at the sink. While that is closed, the kernel refuses the
//           node's connections. The node is told nothing.

import NIOCore

struct Uplink {
    private let port: Int
    private let listen: @Sendable (_ port: Int) async throws -> any Channel
    private var listener: (any Channel)?

    init(port: Int, listen: @escaping @Sendable (_ port: Int) async throws -> any Channel) {
        self.port = port
        self.listen = listen
    }

    var isOpen: Bool { self.listener != nil }

    mutating func open() async throws { self.listener = try await self.listen(self.port) }

    mutating func close() {
        self.listener?.close(promise: nil)
        self.listener = nil
    }
}
