// HandshakeThreads.swift - answers TLS clients' first messages on all cores.
//
// Why       that step signs with the server's key, and would hold up a loop for a millisecond.

import NIOCore
import NIOPosix
import OpenSSL
import Synchronization

final class HandshakeThreads: Sendable {
    /// Steps that wait or run. Beyond it, the loop does the work, and so reads more slowly.
    static let stepsMax = 256
    static let shared = {
        let pool = NIOThreadPool(numberOfThreads: min(UsableCores.count, 16))
        pool.start()
        return HandshakeThreads(pool)
    }()

    private let steps = Atomic(0)
    private let pool: NIOThreadPool

    init(_ pool: NIOThreadPool) { self.pool = pool }

    /// `@unchecked Sendable`: the loop leaves the connection alone until it runs `done`.
    private struct Step: @unchecked Sendable {
        let connection: TLSConnection
        let done: (TLSConnection.Handshake) -> Void
    }

    /// - Returns: false if there is no room; then nothing has happened.
    func answer(
        _ hello: ByteBuffer, by connection: TLSConnection, on loop: any EventLoop,
        _ done: @escaping (TLSConnection.Handshake) -> Void
    ) -> Bool {
        guard self.steps.load(ordering: .relaxed) < Self.stepsMax else { return false }
        self.steps.add(1, ordering: .relaxed)
        let step = Step(connection: connection, done: done)
        self.pool.submit { _ in
            let result = hello.withUnsafeReadableBytes { bytes in
                step.connection.withInput(bytes) { step.connection.handshake() }
            }
            self.steps.subtract(1, ordering: .relaxed)
            loop.execute { step.done(result) }
        }
        return true
    }
}
