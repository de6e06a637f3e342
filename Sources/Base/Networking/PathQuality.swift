// PathQuality.swift - what the kernel has measured of a TCP connection's path.
//
// Why       unlike our own timers, it does not depend on how busy either process is.
// Standard  `struct tcp_info` of linux/tcp.h. That of glibc lacks the later fields.

import Glibc
package import NIOCore

package struct PathQuality {
    /// The places of `tcpi_rtt` and `tcpi_rcv_ooopack`, in words of 32 bits.
    private static let place = (roundTrip: 17, outOfOrder: 56)

    /// Smoothed.
    package let roundTrip: Duration
    /// Packets have arrived behind a gap. Always false before Linux 5.4.
    package let hasMissedPackets: Bool

    /// Nil unless it is an open TCP socket. Use only on the channel's event loop.
    package init?(of channel: any Channel) {
        var words = [UInt32](repeating: 0, count: Self.place.outOfOrder + 1)
        var bytes = socklen_t(4 * words.count)
        guard let descriptor = channel.descriptor,
            getsockopt(descriptor, Int32(IPPROTO_TCP), TCP_INFO, &words, &bytes) == 0
        else { return nil }
        self.roundTrip = .microseconds(words[Self.place.roundTrip])
        self.hasMissedPackets = words[Self.place.outOfOrder] > 0
    }
}
