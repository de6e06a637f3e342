// PacerClock.swift - the event loop's clock as the pacer's instants, and back.

import NIOCore
import Primitives

extension Instant {
    /// For the pacer, which only compares readings of this one clock.
    init(_ deadline: NIODeadline) { self.init(nanoseconds: Int64(deadline.uptimeNanoseconds)) }
}

extension NIODeadline {
    init(_ instant: Instant) { self = .uptimeNanoseconds(UInt64(max(0, instant.nanoseconds))) }
}
