// ProcessEnd.swift - disables OpenSSL's cleanup at process exit.
//
// Why       by default OpenSSL frees its locks in `exit`. A thread that ends at that moment uses a
//           freed lock and crashes the process.
// See       OPENSSL_init_crypto(3), OPENSSL_INIT_NO_ATEXIT.

import COpenSSL
import Primitives

package enum ProcessEnd {
    /// Keeps OpenSSL initialized until the process is gone. Call it before any other OpenSSL call.
    package static func disableOpenSSLCleanup() {
        let isKept = OPENSSL_init_crypto(UInt64(OPENSSL_INIT_NO_ATEXIT), nil) == 1
        invariant(isKept, "OpenSSL can be used")
    }
}
