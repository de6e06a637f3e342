// ThrottlerClock.swift - the event loop's clock as the throttler's instants, and back.

import NIOCore
import Primitives

extension Instant {
    /// For the throttler, which only compares readings of this one clock.
    init(_ deadline: NIODeadline) { self.init(nanoseconds: Int64(deadline.uptimeNanoseconds)) }
}

extension NIODeadline {
    init(_ instant: Instant) { self = .uptimeNanoseconds(UInt64(max(0, instant.nanoseconds))) }
}
