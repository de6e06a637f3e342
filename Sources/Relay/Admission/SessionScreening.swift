// SessionScreening.swift - an `AdmissionSession`'s part in suppression and in test mail.
//
// Gives     early refusals, for clients that expect them; the facts by which the queue decides.
// See       MailQueue/Deliveries/Screening and Simulator; Docs/Internals/Delivery.md#suppression.

import MailPolicy
import NodeAPI
import Primitives
import SMTP

/// For a message whose suppressed recipients are skipped instead of refused.
struct Skipping {
    /// The one that the message names.
    let list: String?
    /// By address. Only looked up.
    var causes: [String: SuppressionCause] = [:]
}

extension AdmissionSession {
    private var managedAccount: AccountID? {
        self.principal.account.flatMap { $0.isManaged ? $0.id : nil }
    }

    var looksUpSuppression: Bool {
        self.policy.appliesSuppression(to: self.principal)
            && (self.managedAccount != nil || self.service.intake.suppresses)
    }

    /// - Parameter answer: gets the refusal. A recipient that is skipped has none, and is noted.
    func findSuppression(of address: String, answer: @escaping (Reply?) -> Void) {
        let intake = self.service.intake
        guard let account = self.managedAccount else {
            return intake.findSuppression(of: address, on: self.loop, answer: answer)
        }
        let list = self.skipping?.list
        intake.findSuppression(of: address, account: account, list: list, on: self.loop) { found in
            guard self.skipping != nil else { return answer(found?.reply) }
            let isSimulated = SimulatedResult(address: address) == .suppressed
            self.skipping?.causes[address] = isSimulated ? .bounce : found
            answer(nil)
        }
    }

    /// No alias, route or next host has a say about such an address.
    func isSimulator(_ address: String) -> Bool {
        self.managedAccount != nil && SimulatedResult(address: address) != nil
    }

    /// Call after the filters and before the aliases.
    func markSimulation(in envelope: inout Envelope) {
        if self.principal.isTest {
            envelope.simulation = .all
        } else if envelope.recipients.contains(where: { self.isSimulator($0.address) }) {
            envelope.simulation = .someAddresses
        }
    }
}
