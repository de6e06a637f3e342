// ReadablePath.swift - lets a C library that wants a path read a file that is only in memory.
//
// Standard  memfd_create(2), proc_pid_fd(5).

import CMemoryFile
import Glibc

/// Calls `body` with a path to the file that settings call `name`; it is valid until `body` ends.
///
/// If the kernel refuses a memory file, `body` gets the name, and reports that it cannot read it.
package func withReadablePath<Result, Failure: Error>(
    to name: String, _ body: (String) throws(Failure) -> Result
) throws(Failure) -> Result {
    guard let file = MemoryFile.named(name) else { return try body(name) }
    let descriptor = memfd_create("posthouse", MFD_CLOEXEC)
    guard descriptor >= 0 else { return try body(name) }
    defer { close(descriptor) }
    let isWhole = write(descriptor, file.bytes, file.bytes.count) == file.bytes.count
    return try body(isWhole ? "/proc/self/fd/\(descriptor)" : name)
}
