// Provenance.swift - whether a command or the settings decide about an API key or a domain.
//
// See       Docs/Internals/Access.md#declarations.

/// The raw values are stored. Before `FeatureLevel.declarations`, all rows have `command`.
package enum Provenance: UInt8, Sendable {
    /// A command, the API or a DKIM key file has created the row.
    case command
    case declared
    /// The settings have declared the row, and no longer do.
    case undeclared
}
