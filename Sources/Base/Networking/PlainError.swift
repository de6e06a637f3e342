// PlainError.swift - the cause of a network error, in words for people.
//
// Why       NIO describes an error with the call that failed, nested brackets and errno's number.

import Glibc
import NIOCore
import NIOPosix

/// "Connection refused" for an error of NIO; any other error as it describes itself.
package func plainText(of error: any Error) -> String {
    switch error {
    case let error as IOError:
        return strerror(error.errnoCode).map { String(cString: $0) } ?? "error \(error.errnoCode)"
    case let error as NIOConnectionError:
        return error.connectionErrors.first.map { plainText(of: $0.error) } ?? "Unknown host name"
    case ChannelError.connectTimeout: return "Connection timed out"
    case _: return "\(error)"
    }
}
