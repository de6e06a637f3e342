// DomainGate.swift - holds accounts' requests about domains to their allowance and their turn.
//
// Durable   nothing: each node counts for itself.
// See       DKIM/DomainAllowance.swift, DKIM/KeyTurns.swift.

import API
import DKIM
import NIOCore
import Networking
import Primitives

actor DomainGate {
    private var changes = DomainAllowance.changes
    private var checks = DomainAllowance.checks
    /// Half of the cores stay free for mail.
    private var turns = KeyTurns<CheckedContinuation<Bool, Never>>(
        slots: max(1, System.coreCount / 2))

    /// Nil if the request may ask the DNS; else the time until one may.
    func delayOfCheck(by owner: DomainOwner) -> Duration? {
        owner.isConfined ? self.checks.take(for: owner.account, at: SystemClock.bootTime()) : nil
    }

    /// Returns when the request may make keys. Call `leave` afterwards, unless this throws.
    func enter(_ owner: DomainOwner) async throws(APIError) {
        guard !owner.isOperator else { return }
        if owner.isConfined,
            let delay = self.changes.take(for: owner.account, at: SystemClock.bootTime())
        {
            throw APIError(
                .tooManyDomainRequests, "the account has added or rotated too many domains lately",
                retryAfter: delay)
        }
        let isAdmitted = await withCheckedContinuation { waiter in
            guard self.turns.add(waiter, of: owner.account) else {
                return waiter.resume(returning: false)
            }
            self.turns.next()?.resume(returning: true)
        }
        guard !isAdmitted else { return }
        throw APIError(.tooManyDomainRequests, "too many of the account's requests wait for a key")
    }

    func leave(_ owner: DomainOwner) {
        guard !owner.isOperator else { return }
        self.turns.finish(owner.account)
        self.turns.next()?.resume(returning: true)
    }
}
