// OwnFieldReading.swift - turns a message's `Posthouse-…` header fields into its facts.
//
// Never     drops a field that it does not understand: the message is refused instead.

import Primitives
package import SMTP
import Settings

extension Timing {
    /// How `limit` must be written.
    package static let limitForm = "a duration from 1s to 30d, such as 90s, 15m or 2h"

    /// Reads a value of `expires_in`; nil if it is none.
    package static func limit(_ text: String) -> Duration? {
        Quantity.duration(text.lowercased()).flatMap { Self.limits.contains($0) ? $0 : nil }
    }
}

extension AdmissionRefusal {
    /// - Parameter why: continues a sentence that begins with the field's name.
    package static func field(_ name: OwnFields.Name, _ why: String) -> Self {
        .ownField(Reply(554, EnhancedCode(5, 6, 0), "The header field \(name.rawValue) \(why)"))
    }
}

extension AdmissionPolicy {
    package func read(_ fields: OwnFields, into envelope: inout Envelope) throws(AdmissionRefusal) {
        switch fields.fault {
        case .tooLong(let name): throw .field(name, "has over \(OwnFields.valueBytesMax) bytes")
        case .contradictory(let name): throw .field(name, "is there twice, with different values")
        case nil: break
        }
        if let text = fields[.expiresIn] {
            guard let limit = Timing.limit(text) else {
                throw .field(.expiresIn, "must be \(Timing.limitForm)")
            }
            envelope.setTiming(expiresIn: limit)
        }
        if let text = fields[.list] {
            guard let name = MailList.name(text) else {
                throw .field(.list, "takes \(MailList.rule)")
            }
            guard envelope.facts[text: .list] ?? name == name else {
                throw .field(.list, "names another list than the request")
            }
            envelope.facts[text: .list] = name
        }
    }
}
