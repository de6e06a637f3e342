// ConnectionQuotaSeat.swift - what the leader knows of one session's shares and needs.

import Primitives
import Throttle

extension ConnectionQuotaAllocator {
    struct Share {
        var allocated: UInt32
        /// At least `allocated`.
        var bound: UInt32
    }

    struct Seat {
        var participant: Participant
        var heardAt: Instant
        /// Send time of the last renewal, on the sender's clock; nil if this leader has had none.
        var sentAt: Instant?
        /// The session predates this leader and has not reported yet, so it may hold any share.
        var isUnknown: Bool
        /// The session is closed, but its shares are not free yet.
        var hasLeft = false
        /// Number of the newest table; 0 if this leader has issued none.
        var number: UInt64 = 0
        var sent = ConnectionQuotaTable()
        /// The newest table is not confirmed yet.
        var isUnderWay = false
        var base = Share(allocated: 0, bound: 0)
        /// Used for lookup only, never iterated.
        var rows: [String: Share] = [:]
        /// Destinations for which the session requested more than its leases justify, and when.
        var requests: [String: Instant] = [:]
        /// What the session said that it can use at most, and when.
        var usable: [String: (connections: UInt32, at: Instant)] = [:]
        /// The last request for each `ThrottleShare`.
        var needs: [String: (need: ThrottleShare.Need, at: Instant)] = [:]

        func bound(_ name: String?) -> UInt32 {
            if self.isUnknown { return .max }
            guard let name else { return self.base.bound }
            return self.share(name).bound
        }

        /// A session without this row uses its base share, if the row has one.
        func share(_ name: String) -> Share {
            self.rows[name]
                ?? (ThrottleShare.isOwn(name) ? Share(allocated: 0, bound: 0) : self.base)
        }

        /// Notes the requests among a report's rows: those with no other reason to be reported.
        /// Their open count is within the share. A full report has all rows, so there the share
        /// must also be that of a missing row.
        mutating func hearRequests(_ renewal: Renewal, _ now: Instant) {
            self.usable = self.usable.filter { now < $0.value.at + ShareTiming.quiet }
            for held in renewal.shares where held.open <= held.share {
                let name = held.destination
                guard held.share != HeldShare.unusable else {
                    if self.rows[name] != nil { self.usable[name] = (held.open, now) }
                    continue
                }
                let isOwn = ThrottleShare.isOwn(name)
                guard renewal.allocation != 0 || held.share == (isOwn ? 0 : renewal.base) else {
                    continue
                }
                if isOwn {
                    self.note(held.share == 0 ? .first : .more, of: name, now)
                } else if self.requests[name] != nil
                    || self.requests.count < ConnectionQuotaTable.rowsMax
                {
                    self.requests[name] = now
                }
            }
        }

        mutating func note(_ need: ThrottleShare.Need, of name: String, _ now: Instant) {
            guard self.needs[name] != nil || self.needs.count < ConnectionQuotaTable.rowsMax else {
                return
            }
            self.needs[name] = (need, now)
        }

        func need(of name: String, _ now: Instant) -> ThrottleShare.Need {
            guard let (need, at) = self.needs[name] else { return .none }
            return now < at + ShareTiming.request ? need : .former
        }
    }
}
