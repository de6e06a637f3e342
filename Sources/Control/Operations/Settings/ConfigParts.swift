// ConfigParts.swift - finds the files' parts that belong into the next version.
//
// A version that release 0.6.0 has stored has no parts, even if it follows one that has some. It
// must not turn off the nodes' files, so it takes the parts of the last version that has some.
//
// See       Conversion.swift; Docs/Internals/Secrets.md#upgrades-and-restores.

import API
import Cluster
import Directories
import Networking
import QueueModel
import Settings
import SettingsFiles
import Tables

extension ConfigService {
    /// The result has no parts only if no node has converted its files yet.
    func withParts(
        _ stored: (bundle: SettingsBundle, isWhole: Bool)?, _ versions: [SettingsVersion]
    ) async throws
        -> SettingsBundle
    {
        var bundle = stored?.bundle ?? SettingsBundle()
        guard bundle.parts == nil else { return bundle }
        guard stored?.isWhole != false else {
            // The parts were lost with the seal key. A running node still has them in memory.
            let current = await self.reloader.current
            bundle.parts =
                current.version == nil ? FileParts() : current.bundle?.parts ?? FileParts()
            return bundle
        }
        // A version whose secrets are lost has no parts to take.
        var earlier = versions.reversed().lazy.compactMap { try? self.bundle(of: $0) }
            .first { $0.parts != nil }
        // The cluster may no longer keep the version whose parts this node uses.
        if earlier == nil, !versions.isEmpty,
            await self.reloader.current.version?.bundle.parts != nil
        {
            earlier = await self.reloader.current.bundle
        }
        guard let earlier, let parts = earlier.parts else { return bundle }
        return try bundle.converted(with: parts, after: earlier)
    }

    /// Returns the version that results from a node's files.
    func applying(_ submission: FileProposal, to present: SettingsBundle) async throws
        -> SettingsBundle
    {
        try await BlockingWork.run { () -> Result<SettingsBundle, any Error> in
            Result { try submission.checked(over: present, version: nil).bundle }
        }.get()
    }

    /// Makes the checks of a node's files that need no other node.
    func check(_ submission: FileProposal, over present: SettingsBundle) async throws {
        let faults = try await BlockingWork.run { () -> Result<[String], any Error> in
            Result {
                let combined = try submission.checked(over: present, version: nil).settings
                return self.declarations.faults(ofFilesIn: combined.settings)
            }
        }.get()
        guard faults.isEmpty else { throw SettingsRefusal(faults: faults) }
        try await AdoptableUsers(self).refuseEdits(in: submission, since: present)
    }

    /// Returns the commands' part of an earlier version, with the present files' part.
    func restored(_ row: SettingsVersion, after present: SettingsBundle) async throws
        -> SettingsBundle
    {
        let old = try self.bundle(of: row)
        guard old.parts == nil, var parts = present.parts else {
            return try old.rolledBack(from: present)
        }
        // The rollback may end an adoption, whose lines are only in the nodes' files.
        if old.adoptedHashes != present.adoptedHashes, let inputs = await self.submitter.inputs {
            parts = inputs
        }
        return try old.converted(with: parts)
    }
}
