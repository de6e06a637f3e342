// ClientRewriting.swift - chooses the `[[rewrite]]` tables that hold for a client.
//
// Two address ranges are either apart, or one lies in the other. So the narrowest range that has
// the client decides about all tables, and each choice can be prepared with the settings.

import Primitives
import SMTP
import Settings

struct ClientRewriting: Sendable {
    private struct Choice {
        let usual: AddressRewriting
        /// With `[feedback]`, a customer's Feedback-ID gives way to ours. Its own could name
        /// another account, or hide its mail from the operator's figures at Gmail.
        let ofCustomers: AddressRewriting

        init(_ tables: [Settings.Rewrite], _ settings: Settings, _ local: LocalAddresses) {
            let usual = AddressRewriting(
                local: local, rules: RewriteRules(tables).lookup, removing: settings.relay.remove)
            self.usual = usual
            self.ofCustomers = usual.forKeys(
                removing: settings.feedback.isOn ? ["Feedback-ID"] : [])
        }
    }

    private let others: Choice
    /// For a message that is sent again, which was rewritten the first time.
    private let unchanged: AddressRewriting
    /// The narrowest first.
    private var named: [(range: AddressRange, choice: Choice)] = []

    init(_ settings: Settings, local: LocalAddresses) {
        self.others = Choice(settings.rewrites.filter(\.clients.isEmpty), settings, local)
        self.unchanged = AddressRewriting(local: local)
        var known: [[Settings.Rewrite]: Choice] = [:]
        let ranges = settings.rewrites.flatMap(\.clients).withoutDuplicates
        for range in ranges.sorted(by: { $0.prefix > $1.prefix }) {
            let tables = settings.rewrites.filter { table in
                table.clients.isEmpty
                    || table.clients.contains {
                        $0.includes(range)
                    }
            }
            let choice = known[tables] ?? Choice(tables, settings, local)
            known[tables] = choice
            self.named.append((range, choice))
        }
    }

    var all: [AddressRewriting] { [self.others.usual] + self.named.map(\.choice.usual) }

    func rewriting(for principal: Principal) -> AddressRewriting {
        guard principal.resendsFor == nil else { return self.unchanged }
        var choice = self.others
        if !self.named.isEmpty, let address = principal.address {
            choice = self.named.first { $0.range.contains(address) }?.choice ?? choice
        }
        let isUsual = principal.keyAccount == nil && principal.account?.isCustomer != true
        return isUsual ? choice.usual : choice.ofCustomers
    }
}
