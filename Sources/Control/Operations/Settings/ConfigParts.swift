// ConfigParts.swift - finds the files' parts that belong into the next version.
//
// A version that release 0.6.0 has stored has no parts, even if it follows one that has some. It
// must not turn off the nodes' files, so it takes the parts of the last version that has some.
//
// See       Conversion.swift; Docs/Internals/Secrets.md#upgrade.

import API
import Cluster
import Directories
import Networking
import QueueModel
import Settings
import SettingsFiles
import Tables

/// An upgraded node differs from other nodes, so it must neither submit its files nor handle mail.
struct UpgradeRefusal: APIErrorConvertible {
    let refusal: SettingsRefusal

    init(differing: [String], path: String) {
        let fault = Submission.fault(ofUpgradeWith: differing)
        self.refusal = SettingsRefusal(SettingsFaults(path: path, faults: [fault]))
    }

    var apiError: APIError { APIError(.badSettings, self.refusal.description) }
}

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
        if earlier == nil, case .lastSubmission = await self.submitter.basis {
            earlier = await self.reloader.current.bundle
        }
        guard let earlier, let parts = earlier.parts else { return bundle }
        return try bundle.converted(with: parts, after: earlier)
    }

    /// Returns the version that results from a node's files.
    func applying(_ submission: Submission, to present: SettingsBundle) async throws
        -> SettingsBundle
    {
        try await self.refuseDifferences(of: submission, from: present)
        return try await BlockingWork.run { () -> Result<SettingsBundle, any Error> in
            Result { try submission.checked(over: present, version: nil).bundle }
        }.get()
    }

    /// Throws if a node with the data of 0.6.0 differs from the nodes that were upgraded before it.
    private func refuseDifferences(of submission: Submission, from present: SettingsBundle)
        async throws
    {
        guard present.parts != nil, submission.basis == .upgradedNode else { return }
        // An adopted user counts from no file, so the files may differ in it.
        let adopted = try await self.node.lastKnownRows(AdoptedObject.self)
        let differing = try await BlockingWork.run { () -> Result<[String], any Error> in
            Result {
                let haveOtherUsers = try submission.differingUsers(from: present).contains {
                    adopted[AdoptedObject.key(.user, ClusterUsers.canonical($0))] == nil
                }
                return try submission.upgradeDifferences(from: present)
                    + (haveOtherUsers ? ["relay.users"] : [])
            }
        }.get()
        guard differing.isEmpty else {
            throw UpgradeRefusal(differing: differing, path: submission.files.path)
        }
    }

    /// A cluster without shared settings needs no version. After an upgrade it stores an empty one,
    /// with which the next upgraded node compares its files.
    func isWorthStoring(
        _ bundle: SettingsBundle, of submission: Submission, over stored: SettingsBundle?
    ) -> Bool {
        guard stored == nil else { return bundle != stored }
        return bundle.parts?.isEmpty == false
            || self.node.isClustered && submission.basis == .upgradedNode
    }

    /// Returns an earlier version with the parts that it is to have after a rollback.
    ///
    /// - Parameter renews: see `FileParts.restored`.
    func restored(_ row: SettingsVersion, after present: SettingsBundle, renews: Bool) async throws
        -> SettingsBundle
    {
        var old = try self.bundle(of: row)
        if old.parts == nil, var parts = present.parts {
            // The rollback may end an adoption, whose lines are only in the nodes' files.
            if old.adoptedHashes != present.adoptedHashes,
                case .lastSubmission(let inputs) = await self.submitter.basis
            {
                parts = inputs
            }
            old = try old.converted(with: parts)
        }
        return old.restoringParts(after: present, renews: renews)
    }
}
