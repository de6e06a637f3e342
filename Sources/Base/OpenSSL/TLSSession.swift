// TLSSession.swift - what a client keeps of a connection in order to resume it.

import COpenSSL

/// A private copy, because OpenSSL disables a session whose connection has ended abruptly.
package final class TLSSession {
    private let pointer: OpaquePointer

    /// Nil if the server has given no ticket or id.
    init?(of ssl: OpaquePointer) {
        guard let session = SSL_get_session(ssl), SSL_SESSION_is_resumable(session) == 1,
            let copy = SSL_SESSION_dup(session)
        else { return nil }
        self.pointer = copy
    }

    deinit { SSL_SESSION_free(self.pointer) }

    /// If this fails, the handshake is a full one.
    func offer(on ssl: OpaquePointer) {
        guard let copy = SSL_SESSION_dup(self.pointer) else { return }
        SSL_set_session(ssl, copy)
        SSL_SESSION_free(copy)
    }
}
