// ReplacementTests.swift - a data directory has its old or new contents, wherever the work stops.

import Foundation
import Primitives
import Testing

@testable import Storage

@Suite("Replacing a data directory") struct ReplacementTests {
    /// Opens the directory; a new one gets this incarnation.
    private func incarnation(_ path: String, _ new: UInt64 = 9) throws -> UInt64 {
        let (storage, recovery) = try Storage.open(
            directory: path, node: "a", incarnation: Incarnation(raw: new),
            cluster: ClusterID(raw: new), options: smallOptions())
        storage.close()
        return recovery.identity.incarnation.raw
    }

    @Test(arguments: [Call.rename, .syncDirectory])
    func `the next start finishes what was committed`(_ call: Call) throws {
        var isDone = false
        for nth in 1...30 where !isDone {
            let folder = TemporaryDirectory()
            let files = FaultyFiles(.init(call: call, nth: nth, errno: EIO))
            let replacement = Replacement(directory: folder.path, files: files)
            let archive = replacement.archive
            #expect(try self.incarnation(folder.path, 1) == 1)
            #expect(try self.incarnation(replacement.draft, 2) == 2)
            try files.makeDirectory(folder.path + "/lost+found")
            do {
                try replacement.commit()
                try replacement.lockAndFinish()
                isDone = true
            } catch {
                #expect(error.errno == EIO)
            }
            #expect(try self.incarnation(folder.path) == (nth == 1 ? 1 : 2))
            if nth > 1 { #expect(try self.incarnation(archive) == 1) }
            try replacement.discardDraft()
            let names = try files.list(folder.path)
            #expect(names.contains("lost+found") && !names.contains { $0.hasPrefix("next") })
        }
        #expect(isDone)
    }
}
