// DeliveryFaults.swift - delivery problems that an operator can fix, for `cluster status`.
//
// Takes     faults and recoveries reported by Delivery, by destination.
// Gives     the current faults.
// Limits    `remembered` destinations. A fault expires unless reported again within `lifetime`.
// See       HealthInputs (the sentences).

import NodeAPI
import Primitives

struct DeliveryFaults {
    enum Limit {
        static let remembered = 100
        /// Twice the longest suspension of a destination.
        static let lifetime = Duration.seconds(1800)
        /// Longer than any default retry interval, since each refused message is deferred
        /// separately.
        static let refusalLifetime = Duration.seconds(5 * 3600)
    }
    /// DNS servers that do not answer.
    var silentServers: [String] = []
    var lacksDNSSEC = false
    private var rows: [String: (fault: DeliveryFault, end: Instant)] = [:]

    /// Records the destination's fault; nil clears it.
    mutating func note(_ fault: DeliveryFault?, of destination: String, at now: Instant) {
        guard let fault else {
            self.rows[destination] = nil
            return
        }
        if self.rows.count >= Limit.remembered, self.rows[destination] == nil {
            self.rows = self.rows.filter { now < $0.value.end }
            guard self.rows.count < Limit.remembered else { return }
        }
        var lifetime = Limit.lifetime
        if case .turnsUsAway = fault { lifetime = Limit.refusalLifetime }
        self.rows[destination] = (fault, now + lifetime)
    }

    mutating func forget() { self.rows = [:] }

    /// The destinations with a current fault, sorted.
    func destinations(at now: Instant) -> [String] {
        self.rows.filter { now < $0.value.end }.keys.sorted()
    }

    func isRefusal(of destination: String) -> Bool {
        if case .turnsUsAway? = self.rows[destination]?.fault { true } else { false }
    }

    /// DNS servers first, then by destination.
    ///
    /// - Parameter hasMail: whether mail is queued. If not, only faults that need no waiting
    ///   mail are reported.
    func current(at now: Instant, hasMail: Bool = true) -> [DeliveryFault] {
        var seen: Set<DeliveryFault> = []
        let others = self.rows.filter { now < $0.value.end }.sorted { $0.key < $1.key }
            .map(\.value.fault).filter { if case .bypassed = $0 { true } else { hasMail } }
            .filter { seen.insert($0).inserted }
        return self.silentServers.map { .dnsSilent(server: $0) } + others
            + (self.lacksDNSSEC ? [.noDNSSEC] : [])
    }
}
