// HandshakeThreads.swift - answers TLS clients' first messages on all cores.
//
// Why       that step signs with the server's key, and would hold up a loop for a millisecond.

import NIOCore
import NIOPosix
import OpenSSL
import Synchronization

enum HandshakeThreads {
    /// Steps that wait or run. Beyond it, the loop does the work, and so reads more slowly.
    private static let stepsMax = 256
    private static let steps = Atomic(0)
    private static let pool = {
        let pool = NIOThreadPool(numberOfThreads: min(UsableCores.count, 16))
        pool.start()
        return pool
    }()

    /// `@unchecked Sendable`: the loop leaves the connection alone until it runs `done`.
    private struct Step: @unchecked Sendable {
        let connection: TLSConnection
        let done: (TLSConnection.Handshake) -> Void
    }

    /// - Returns: false if there is no room; then nothing has happened.
    static func answer(
        _ hello: ByteBuffer, by connection: TLSConnection, on loop: any EventLoop,
        _ done: @escaping (TLSConnection.Handshake) -> Void
    ) -> Bool {
        guard Self.steps.load(ordering: .relaxed) < Self.stepsMax else { return false }
        Self.steps.add(1, ordering: .relaxed)
        let step = Step(connection: connection, done: done)
        Self.pool.submit { _ in
            let result = hello.withUnsafeReadableBytes { bytes in
                step.connection.withInput(bytes) { step.connection.handshake() }
            }
            Self.steps.subtract(1, ordering: .relaxed)
            loop.execute { step.done(result) }
        }
        return true
    }
}
