// Envelope.swift - the SMTP envelope: sender, recipients and their parameters.
//
// Standard  RFC 5321 §2.3.1; RFC 3461 (RET, ENVID, NOTIFY, ORCPT); RFC 6152; RFC 6531.

package import Primitives

/// The envelope of one message as accepted.
package struct Envelope: Hashable, Sendable {
    /// The reverse-path without angle brackets; "" is the null reverse-path `<>`.
    package var sender: String
    /// In the order of the RCPT commands; at least one.
    package var recipients: [Recipient]
    /// BODY=8BITMIME, or a body that was seen to hold bytes above 127 (RFC 6152).
    package var eightBit: Bool
    /// SMTPUTF8 was given (RFC 6531 §3.4).
    package var utf8: Bool
    /// RET (RFC 3461 §4.3); nil where it was not given.
    package var ret: DSNReturn?
    /// ENVID, still xtext-encoded (RFC 3461 §4.4); nil where it was not given.
    package var envid: String?
    /// The authenticated user, for limits and logs; nil without AUTH.
    package var user: String?
    /// From a client that may relay, or made by this relay. Only such mail is signed.
    package var isTrusted = false
    /// The message is from a client that may not relay, or it is our report about such a message.
    /// A bounce or complaint that has proved to be about our own mail is not incoming.
    package var isIncoming = false
    /// The header has `TLS-Required: No` (RFC 8689 §3).
    package var waivesTLSPolicy = false
    package var facts = Facts<MessageFact>()

    package init(
        sender: String, recipients: [Recipient], eightBit: Bool = false, utf8: Bool = false,
        ret: DSNReturn? = nil, envid: String? = nil, user: String? = nil
    ) {
        self.sender = sender
        self.recipients = recipients
        self.eightBit = eightBit
        self.utf8 = utf8
        self.ret = ret
        self.envid = envid
        self.user = user
    }
}

/// One forward-path and its DSN parameters.
package struct Recipient: Hashable, Sendable {
    /// Without angle brackets, domain in lower-case A-labels. Without a domain it is for the
    /// postmaster of the relay, whatever its name.
    package var address: String
    package var notify: Notify
    /// ORCPT as given, `rfc822;xtext` (RFC 3461 §4.2); nil where it was not given.
    package var orcpt: String?

    package init(address: String, notify: Notify = .default, orcpt: String? = nil) {
        self.address = address
        self.notify = notify
        self.orcpt = orcpt
    }

    /// The text after the last `@`; "" without one.
    package var domain: Substring {
        guard let at = self.address.utf8.lastIndex(of: UInt8(ascii: "@")) else { return "" }
        return self.address[self.address.utf8.index(after: at)...]
    }

    /// The text before the last `@`; the whole address without one.
    package var local: Substring {
        guard let at = self.address.utf8.lastIndex(of: UInt8(ascii: "@")) else {
            return self.address[...]
        }
        return self.address[..<at]
    }

    /// `postmaster` in any case, without a domain (RFC 5321 §4.1.1.3).
    package var isPostmaster: Bool {
        self.address.utf8.count == 10 && self.address.lowercased() == "postmaster"
    }
}

/// RET: how much of the message a report of failure returns (RFC 3461 §4.3).
package enum DSNReturn: UInt8, Hashable, Sendable {
    case full = 1
    case headers = 2
}

/// NOTIFY (RFC 3461 §4.1).
package struct Notify: OptionSet, Hashable, Sendable {
    package let rawValue: UInt8
    package init(rawValue: UInt8) { self.rawValue = rawValue }

    package static let success = Notify(rawValue: 1)
    package static let failure = Notify(rawValue: 2)
    package static let delay = Notify(rawValue: 4)
    package static let never = Notify(rawValue: 8)
    /// The sender gave NOTIFY (so that it is passed on as given).
    package static let explicit = Notify(rawValue: 16)
    /// Without NOTIFY: failures and delays (RFC 3461 §4.1, last paragraph but one).
    package static let `default`: Notify = [.failure, .delay]
}

extension MailTraits {
    /// Takes the traits that all recipients of a message share.
    ///
    /// - Parameter receivedFrom: the text of a `MessageOrigin`.
    package init(_ envelope: Envelope, receivedFrom: String, bytes: UInt64) {
        self.init()
        self.sender = envelope.sender
        self.account = envelope.facts[text: .account]
        self.isCustomer = envelope.facts.has(.customerIndex)
        self.user = envelope.user
        self.origin = receivedFrom
        self.bytes = bytes
        self.stream = envelope.facts.stream.rawValue
        self.facts = envelope.facts
        self.isIncoming = envelope.isIncoming
    }
}
