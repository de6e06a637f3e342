// CarriedOptions.swift - the options that a message of one of the operator's own accounts carries.
//
// `apply` cannot read the settings, and such an account can send before its row is stored.

package import Primitives

/// Raw values are stored.
package struct CarriedOptions: OptionSet, Hashable, Sendable {
    package static let reportsAsEvents = Self(rawValue: 1)
    package static let complaintsStopAll = Self(rawValue: 2)

    package let rawValue: UInt64

    package init(rawValue: UInt64) { self.rawValue = rawValue }

    package init(in facts: Facts<MessageFact>) {
        self.rawValue = facts[number: .accountOptions] ?? 0
    }

    package func carry(in facts: inout Facts<MessageFact>) {
        facts[number: .accountOptions] = self.isEmpty ? nil : self.rawValue
    }
}
