// FaultNotes.swift - how alarms and failing services appear in the status.

import API
import Cluster
import NodeAPI
import Primitives

extension HealthInputs {
    static func note(on fault: ServiceFault, of node: NodeName) -> StatusReason {
        switch fault.service {
        case .filter(let name):
            StatusReason(
                .filterFailing, on: node, "filter \(name) has failed on \(node): \(fault.reason)")
        case .dovecot:
            StatusReason(
                .authFailing, on: node, "no user can authenticate on \(node): \(fault.reason)")
        case .webhook(let name):
            StatusReason(
                .webhookFailing, on: node, "webhook \(name) fails: \(fault.reason)"
            ).about(.webhook, name)
        case .proxy:
            StatusReason(
                .proxyFailing, on: node, "on \(node), the proxy \(fault.reason)")
        case .history:
            StatusReason(
                .noHistory, on: node, "\(node) records no history: \(fault.reason)")
        }
    }
}

extension DeliveryFault {
    var host: String? {
        switch self {
        case .hostNotFound(let host), .comesBack(let host, _), .unreachable(let host, _),
            .bypassed(let host, _), .turnsUsAway(let host, _), .refusesAll(let host, _):
            host
        case .dnsSilent, .noDNSSEC: nil
        }
    }
}

extension Alarm {
    /// The label of the status reason for this alarm.
    var label: ProblemKind {
        switch self {
        case .disk: .disk
        case .quota: .quota
        case .clock: .clock
        case .removed: .removed
        case .stateDiffers: .stateDiffers
        case .bodyLost: .bodyLost
        case .bodyDamaged: .bodyDamaged
        case .garbageRefused: .garbageRefused
        case .sessionRefused: .sessionRefused
        case .noCopies: .noCopies
        }
    }
}

extension ProblemKind {
    var isAlarm: Bool { Alarm.allCases.contains { $0.label == self } }
}
