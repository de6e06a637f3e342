// Invariant.swift - our own impossible states end the process, in release builds too.

/// Ends the process if `condition` is false. Use it only for our own bugs: a peer's mistake yields
/// an action, and a disk fault yields an error.
// Inlinable: otherwise each check in another module calls two closures.
@inlinable @inline(__always)
package func invariant(
    _ condition: @autoclosure () -> Bool, _ message: @autoclosure () -> String,
    file: StaticString = #fileID, line: UInt = #line
) {
    if !condition() { unreachable(message(), file: file, line: line) }
}

/// Ends the process: this place cannot be reached.
@usableFromInline @inline(never)
package func unreachable(
    _ message: String, file: StaticString = #fileID, line: UInt = #line
) -> Never {
    fatalError("invariant broken: \(message)", file: file, line: line)
}
