// Attributes.swift - the attributes that describe a delivery attempt.
//
// The same type describes a set of mail: attributes with fewer values cover all attempts that have
// those values. For example, {provider: google, source: 192.0.2.1} covers all mail that this
// address sends to Google.

import Primitives
import QueueModel

/// The raw values are stored.
package enum Attribute: UInt8, CaseIterable, Sendable {
    case node = 1
    /// The source address, or `ThrottleKey.source(ofNode:)` if the node does not know its address.
    case source
    case proxy
    /// The name of the next hop, which is a route's name or the recipient's domain.
    case route
    /// "IPv4" or "IPv6". A node that binds no address has one source for both families.
    case family
    case provider
    /// `Throttling.sender` as a decimal number. It stands for the account, user or client address.
    /// All incoming mail is one client.
    case client
    /// The envelope sender in lower case. Mail with the null sender lacks this attribute.
    case sender
    case senderDomain
    /// An attempt has all its signing domains here, separated by spaces.
    case signingDomain
    case stream
}

package struct Attributes: Hashable, Sendable, ExpressibleByDictionaryLiteral {
    private var values: [Attribute: String] = [:]

    package init(dictionaryLiteral elements: (Attribute, String)...) {
        for (attribute, value) in elements { self.values[attribute] = value }
    }

    package subscript(attribute: Attribute) -> String? {
        get { self.values[attribute] }
        set { self.values[attribute] = newValue }
    }

    private static let incomingClient = String(Sender.incomingNumber)

    /// Whether these are the attributes of incoming mail, or cover nothing but incoming mail.
    package var isIncoming: Bool { self[.client] == Self.incomingClient }

    /// Returns whether the result of `mail` is evidence about the mail that these attributes cover.
    /// Strangers choose what incoming mail says and where its bounces go, so the results of
    /// incoming mail are evidence only about incoming mail.
    package func takesEvidence(from mail: Attributes) -> Bool {
        self.isIncoming || !mail.isIncoming
    }

    /// Sets `sender` and `senderDomain` from an envelope sender.
    package mutating func setSender(_ address: String) {
        let sender = address.lowercased()
        self[.sender] = sender.isEmpty ? nil : sender
        self[.senderDomain] = sender.lastIndex(of: "@").map { String(sender[$0...].dropFirst()) }
    }

    /// The client, with the same value for an account and for the reports about its mail.
    var party: UInt32? { self[.client].flatMap { UInt32($0) }.map(Sender.party(ofNumber:)) }

    /// More values cover less mail.
    package var count: Int { self.values.count }

    /// Returns whether `mail` has all of these values.
    package func covers(_ mail: Attributes) -> Bool {
        self.values.allSatisfy { attribute, value in
            // A node's name stands for all its addresses.
            if attribute == .source, mail[.node] == value { return true }
            guard attribute == .signingDomain else { return mail[attribute] == value }
            return mail[attribute]?.split(separator: " ").contains(value[...]) == true
        }
    }

    /// Returns whether both sides have the same values for the given attributes.
    package func agrees(with other: Attributes, on attributes: [Attribute]) -> Bool {
        attributes.allSatisfy { self[$0] == other[$0] }
    }

    /// Returns only the given attributes, or nil if one of them has no value.
    package func only(_ attributes: [Attribute]) -> Attributes? {
        var part: Attributes = [:]
        for attribute in attributes {
            guard let value = self[attribute] else { return nil }
            part[attribute] = value
        }
        return part
    }

    /// The values in the order of the attributes, so that all nodes compute the same from them.
    package var pairs: [(attribute: Attribute, value: String)] {
        Attribute.allCases.compactMap { attribute in self[attribute].map { (attribute, $0) } }
    }

    func encode(into writer: inout ByteWriter) {
        writer.varint(self.values.count)
        for (attribute, value) in self.pairs {
            writer.u8(attribute.rawValue)
            writer.string(value)
        }
    }

    /// Throws for an unknown attribute, because the remaining values would cover too much mail.
    init(from reader: inout ByteReader) throws(CodecError) {
        for _ in 0..<(try reader.count(atMost: Attribute.allCases.count)) {
            let attribute: Attribute = try reader.tag("attribute")
            self.values[attribute] = try reader.string()
        }
    }
}
