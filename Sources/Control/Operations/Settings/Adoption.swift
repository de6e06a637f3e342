// Adoption.swift - hands the users and keys of the nodes' files over to the commands.
//
// `config adopt` stores a version in which the commands' part has all that the files' parts had.
// Users and DKIM keys are changed by other commands than `config`, so they are handed over first.
// A repeated command skips the objects that were adopted before, unless `again` is set. So it
// completes an interrupted adoption without undoing later changes.
//
// See       Docs/Internals/Secrets.md, "Adoption".

package import API

/// Objects that come from files, and that commands can manage instead.
package protocol AdoptableInput: Sendable {
    /// - Parameter again: include the adopted objects whose secrets were lost with the seal key.
    func adoptable(again: Bool) async throws -> ConfigChangeDocument.Adopted
    func adopt(again: Bool) async throws
    /// What the operator should know before the adoption. By default nothing.
    func adoptionWarnings(again: Bool) async throws -> [String]
}

extension AdoptableInput {
    package func adoptionWarnings(again: Bool) -> [String] { [] }
}
