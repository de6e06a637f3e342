// TLSOptionalGroup.swift - the queue group of a domain's mail that has `TLS-Required: No`.
//
// Why       a domain whose TLS policy fails is suspended, and this mail must still leave.

package enum TLSOptionalGroup {
    private static let suffix = ";tls-required=no"

    /// A route's group has a colon in its name and stays as it is: no policy applies to it.
    package static func name(beside group: String) -> String {
        group.utf8.contains(UInt8(ascii: ":")) ? group : group + Self.suffix
    }

    /// Undoes `name(beside:)`.
    package static func ordinary(_ group: String) -> String {
        group.hasSuffix(Self.suffix) ? String(group.dropLast(Self.suffix.count)) : group
    }
}
