// LinkedFiles.swift - submits the edits of files that a command has stored from this machine.
//
// A start or a reload stores the new content of each file that has a `FileLink`. The status names a
// file that differs from the cluster's copy and is not stored. That happens in three cases:
//
// 1. The cluster's copy has changed since it came from here, so the file would undo that change.
// 2. The file looks emptied or half written.
// 3. The nodes refuse the content, or the cluster cannot store it.
//
// See       Docs/Internals/Secrets.md#the-files-of-the-nodes.

import API
import Cluster
import Logging
import Networking
import NodeAPI
import Primitives
import QueueModel
import Settings
import SettingsFiles

struct LinkedFiles: Sendable {
    private struct Edit: Sendable {
        let link: FileLink
        let content: [UInt8]
        /// Why the edit must not be submitted.
        let obstacle: String?
    }

    let config: ConfigService
    let directory: String
    let name: NodeName

    /// Compares the files with the newest version, and updates the status.
    ///
    /// - Parameter submits: the node is starting or reloading.
    func update(submits: Bool) async {
        let links = await BlockingWork.run { FileLink.all(in: self.directory) }
        if submits, !links.isEmpty { _ = await self.config.node.tryReadBarrier() }
        // A node that cannot read the versions reports that by itself.
        let versions = links.isEmpty ? [] : (try? await self.config.versions()) ?? []
        var edits = await BlockingWork.run { self.edits(of: links, versions, logs: submits) }
        let due = edits.filter { $0.obstacle == nil }
        var reason = "the node has not stored it; a reload tries that"
        if submits, !due.isEmpty, let newest = versions.last {
            do {
                try await self.store(due, over: newest)
                edits.removeAll { $0.obstacle == nil }
            } catch {
                let text = (error as? any APIErrorConvertible)?.apiError.reason ?? "\(error)"
                reason = String(text.prefix(StatusReason.errorCharactersMax))
            }
        }
        let notes = edits.map { edit in
            StatusReason(
                .filesIgnored,
                "\(edit.link.path) on \(self.name) differs from the cluster's copy, which applies: "
                    + (edit.obstacle ?? reason),
                remedy: "correct the file and reload \(self.name), or store it as it is with "
                    + "posthouse config refresh \(edit.link.path)")
        }
        self.config.node.report(symptoms: notes, from: "linked files")
        for note in notes where submits {
            self.config.node.logger.warning(
                "an edited file is not stored", metadata: ["reason": "\(note.sentence)"])
        }
    }

    /// Also moves each link to the newest version, because the cluster deletes old versions.
    private func edits(of links: [FileLink], _ versions: [SettingsVersion], logs: Bool) -> [Edit] {
        // A version that cannot be opened is reported by itself.
        guard let newest = versions.last, let files = try? self.config.bundle(of: newest).files
        else { return [] }
        var bases = [newest.number: files]
        for row in versions
        where bases[row.number] == nil && links.contains(where: { $0.version == row.number }) {
            // A version that cannot be opened proves nothing.
            bases[row.number] = try? self.config.bundle(of: row, needsParts: false).files
        }
        var edits: [Edit] = []
        for link in links where link.version <= newest.number {
            guard let stored = files[link.name] else {
                link.remove(from: self.directory)
                continue
            }
            let content = self.content(of: link, logs: logs)
                .map { TokenFile.content($0, replacing: stored) }
            let isSame =
                content == stored
                || content.map { WrittenSetting.hash(ofContent: $0) }
                    == WrittenSetting.hash(ofContent: stored)
            let isFromHere = bases[link.version]?[link.name] == stored
            if link.version < newest.number, isFromHere || isSame {
                self.move(link, to: newest.number)
            }
            guard let content, !isSame else { continue }
            let obstacle =
                isFromHere
                ? Self.damage(of: content, over: stored)
                : "that copy has changed since it was stored from here"
            edits.append(Edit(link: link, content: content, obstacle: obstacle))
        }
        return edits
    }

    /// Returns nil if the file is gone, which is usual for a secret that has been stored.
    private func content(of link: FileLink, logs: Bool) -> [UInt8]? {
        var reason = "another user can replace it"
        do throws(FileAccess.Failure) {
            if link.isProtected(for: self.directory) {
                return try FileAccess.system.read(link.path)
            }
        } catch {
            reason = "it \(error.text)"
        }
        if logs, FileAccess.isRegular(link.path) {
            self.config.node.logger.warning(
                "a stored file is not read again: use posthouse config refresh",
                metadata: ["file": "\(link.path)", "reason": "\(reason)"])
        }
        return nil
    }

    /// Says why the content looks emptied or half written.
    private static func damage(of content: [UInt8], over stored: [UInt8]) -> String? {
        if let loss = FileWatch.loss(in: content, over: stored) { return "the file has \(loss)" }
        guard FileWatch.isUnfinished(content, over: stored) else { return nil }
        return "the file's last line has no line end, so it may be half written"
    }

    /// Links the files that an adoption has moved into the commands' part.
    func link(adopted inputs: FileParts) async {
        guard let row = await self.config.node.managedSettings(),
            // Without the version, the files are not linked.
            let stored = try? self.config.bundle(of: row, needsParts: false).files
        else { return }
        let paths = inputs.namedFiles.filter { $0.content != nil && stored[$0.path] == $0.content }
            .map(\.path).filter { $0.hasPrefix("/") }
        await BlockingWork.run {
            for path in paths {
                FileLink(version: row.number, name: path, path: path).write(to: self.directory)
            }
        }
    }

    private func store(_ edits: [Edit], over newest: SettingsVersion) async throws {
        var bundle = SettingsBundle(text: newest.text)
        for edit in edits { bundle.files[edit.link.name] = edit.content }
        var options = ConfigChangeOptions()
        options.base = newest.number
        let plan = try await self.config.plan(.apply(bundle), options)
        guard !plan.document.isUnchanged else { return }
        try await self.config.store(plan, fromFilesOf: self.name)
        await BlockingWork.run {
            for edit in edits { self.move(edit.link, to: newest.number + 1) }
        }
    }

    /// If this fails, a later edit is reported instead of being stored.
    private func move(_ link: FileLink, to version: UInt64) {
        var moved = link
        moved.version = version
        moved.write(to: self.directory)
    }
}

extension ConfigService {
    func store(_ plan: ConfigPlan, fromFilesOf name: NodeName) async throws {
        let by = "the files of \(name)"
        let action = "settings changed by a node's files"
        let audit = self.node.auditRow(
            action: "submitConfig", summary: action, by: by, facts: ["change": plan.summary])
        try await self.store(plan, by: by, audit: audit)
        self.node.logger.notice("\(action)", metadata: ["change": "\(plan.summary)"])
    }
}
