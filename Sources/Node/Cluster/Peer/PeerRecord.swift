// PeerRecord.swift - what is known of one peer: where it is, and its two links.

import NIOCore
import PeerProtocol
import Primitives
import Settings

/// One of each for the two connections of a pair.
struct PerLink<Value> {
    var control: Value
    var bulk: Value

    subscript(_ kind: PeerLinkKind) -> Value {
        get {
            switch kind {
            case .control: self.control
            case .bulk: self.bulk
            }
        }
        set {
            switch kind {
            case .control: self.control = newValue
            case .bulk: self.bulk = newValue
            }
        }
    }
}

/// Confined to the mesh's loop.
final class PeerRecord {
    /// The state of a connection attempt.
    enum Dial {
        case idle
        case waiting(Scheduled<Void>)
        case connecting
    }

    let name: NodeName
    let isSeed: Bool
    /// From the settings for a seed, else from the member's row.
    var storedAddress: Endpoint?
    /// From its latest Hello, to this node or to another.
    var heardAddress: Endpoint?
    /// Attempts to connect since the link was last up.
    var attempts = PerLink(control: 0, bulk: 0)
    var links = PerLink<PeerLink?>(control: nil, bulk: nil)
    var dials = PerLink<Dial>(control: .idle, bulk: .idle)
    /// How long to wait before the next attempt.
    var delays: PerLink<Backoff>
    /// Ticks without both links.
    var missedTicks = 0
    /// Why the last connection failed.
    var lastFailure: PeerFailure?
    var wasLinked = false
    /// At this time, the peer's machine has shown that the peer's process is gone.
    var endedAt: Instant?
    /// A member that was removed.
    var isForgotten = false
    /// Whether links with it are to be made.
    var isWanted: Bool { !self.isForgotten || self.isSeed }

    init(_ name: NodeName, address: Endpoint?, isSeed: Bool, backoff: Backoff) {
        self.name = name
        self.storedAddress = address
        self.isSeed = isSeed
        self.delays = PerLink(control: backoff, bulk: backoff)
    }

    /// They are dialed in turn, since either may be out of date. None: it dials us.
    var addresses: [Endpoint] {
        let known = [self.heardAddress, self.storedAddress].compactMap { $0 }
        return self.isSeed ? known.reversed() : known
    }

    func cancelDials() {
        for kind in PeerLinkKind.allCases {
            if case .waiting(let timer) = self.dials[kind] {
                timer.cancel()
                self.dials[kind] = .idle
            }
        }
    }
}
