// RelaxedText.swift - lines with their blanks reduced, as signatures hash them.
//
// Standard  RFC 6376 §3.4.4.

import CLines
import Primitives

package enum RelaxedText {
    /// A run of blanks becomes one space, or nothing before a line end.
    ///
    /// - Parameter text: does not end in a blank or CR.
    /// - Returns: the part of `room` that was filled.
    package static func copy(
        _ text: UnsafeRawBufferPointer, into room: UnsafeMutableRawBufferPointer
    ) -> UnsafeRawBufferPointer {
        invariant(text.count <= room.count, "room for the whole text")
        let count = posthouse_relax_lines(text.baseAddress, text.count, room.baseAddress)
        return UnsafeRawBufferPointer(rebasing: room[..<count])
    }
}
