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
                .filterFailing, on: node, "filter \(name) has failed on \(node): \(fault.reason)",
                remedy: "start the filter and let the relay's user open its socket, or correct "
                    + "its address and reload")
        case .dovecot:
            StatusReason(
                .authFailing, on: node, "no user can sign in on \(node): \(fault.reason)",
                remedy: "start Dovecot and let the relay's user open its socket, or correct "
                    + "relay.auth and reload")
        case .webhook(let name):
            StatusReason(
                .webhookFailing, on: node, "webhook \(name) fails: \(fault.reason)",
                remedy: "mend the endpoint, or correct its [[webhook]]; a reload tries it at once"
            ).about(.webhook, name)
        case .proxy:
            StatusReason(
                .proxyFailing, on: node, "on \(node), the proxy \(fault.reason)",
                remedy: "check that it runs, allows this node and may connect to the hosts' port; "
                    + "or correct its [[pool]]. Mail takes the pool's other proxies, or waits")
        case .history:
            StatusReason(
                .noHistory, on: node, "\(node) records no history: \(fault.reason)",
                remedy: "make room under node.data")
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
    var label: StatusReason.Label {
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

extension StatusReason.Label {
    var isAlarm: Bool { Alarm.allCases.contains { $0.label == self } }
}
