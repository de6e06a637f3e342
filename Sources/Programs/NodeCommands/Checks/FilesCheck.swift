// FilesCheck.swift - says whether a reload would make a node's changed files apply.
//
// systemd runs `check config` before each reload, and the signal itself has no result. So an edit
// that can never apply is a fault here, and stops a playbook.

import API
import CLI
import Operations
import Primitives
import Settings
import SettingsFiles

struct FilesCheck {
    private(set) var faults: [SettingsFault] = []
    /// Each begins with "warning: " or "note: ".
    private(set) var remarks: [String] = []

    init(_ node: NodeSettings, running: AdminClient?) {
        let path = node.submission.files.path
        guard let present = node.saved.bundle, present.parts != nil,
            // The same files and version have just been loaded.
            let comparison = try? node.submission.comparison(with: present),
            // The same holds here.
            let narrowed = try? node.bundle.narrowingNotes(since: present, mainFile: path),
            !comparison.differing.isEmpty
        else { return }
        let what =
            "the files differ from the cluster's settings in "
            + comparison.differing.joined(separator: ", ")
        let isCurrent = running?.runsRelease(before: Version.text) == false
        // Without the status, the next step is a start, which never fails for a difference.
        let status = isCurrent ? (try? running?.call(API.clusterStatus))?.value : nil
        let standing =
            status.map { Self.standing(of: comparison, in: $0) }
            ?? Self.standing(afterUpgradeOf: node, comparison, present)
        switch standing {
        case .idle: break
        case .applies: self.remarks = narrowed.map { "warning: \($0)" }
        case .needs: self.remarks = ["note: \(what); they apply once most voters have them"]
        case .upgrading: self.remarks = ["warning: \(what); \(standing.reason ?? "")"]
        case .otherSource, .noSource, .empty:
            let remedy = "make the files the same, or run posthouse config submit on this node"
            guard status != nil else {
                self.remarks = ["warning: \(what), and will not apply by themselves; \(remedy)"]
                return
            }
            let fault = SettingsFault(what: "\(what); \(standing.reason ?? "")", remedy: remedy)
            self.faults = [fault]
        }
    }

    /// The announcements are not known here, so the number of missing voters is not either.
    private static func standing(of files: FileProposal.Comparison, in status: ClusterDocument)
        -> FileElection.Standing
    {
        let members = status.nodes.map(\.name)
        let source = status.filesSource.map { _ in
            status.filesNode.map(FileSource.node) ?? .majority
        }
        var election = FileElection(source: source, members: members, voters: members)
        election.hasHadFiles = files.hasHadFiles
        election.oldMembers = status.nodes
            .filter { ($0.featureLevel ?? .max) < (status.featureLevelNewest ?? 0) }.map(\.name)
        for member in members where member != status.node { election.announced[member] = 1 }
        let digest: UInt64? = files.set.isEmpty ? nil : 0
        return election.standing(of: .init(name: status.node, digest: digest, isStored: false))
    }

    private static func standing(
        afterUpgradeOf node: NodeSettings, _ files: FileProposal.Comparison,
        _ present: SettingsBundle
    ) -> FileElection.Standing {
        guard !files.set.isEmpty else { return .idle }
        guard let former = node.saved.formerInputs, files.hasHadFiles else {
            return .applies(.majority)
        }
        let before = FileProposal(node.submission.files, inputs: former)
        // Entries that cannot be compared are not the stored ones.
        let isEdit = (try? before.comparison(with: present))?.differing.isEmpty == true
        return isEdit && !node.settings.isClustered ? .applies(.majority) : .noSource
    }
}
