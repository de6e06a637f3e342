// ConfigService.swift - shows the cluster's settings to operators.
//
// Never     a secret, except in `export`.
// See       ConfigChanges, for new versions.

package import API
package import Cluster
package import Directories
import MailQueue
import Primitives
import QueueModel
import Settings
import SettingsFiles
import Synchronization

package final class ConfigService: Sendable {
    let node: NodeAccess
    let declarations: Declarations
    private let attached = Mutex<Attached?>(nil)

    private struct Attached {
        let reloader: SettingsReloader
        let submitter: InputSubmitter
        let adoptables: [any AdoptableInput]  // `any`: one type for each feature
    }

    package init(_ node: NodeAccess, declarations: Declarations) {
        self.node = node
        self.declarations = declarations
    }

    /// Call once, before requests are served.
    package func attach(
        _ reloader: SettingsReloader, _ submitter: InputSubmitter, adoptables: [any AdoptableInput]
    ) {
        self.attached.withLock {
            $0 = Attached(reloader: reloader, submitter: submitter, adoptables: adoptables)
        }
    }

    private var parts: Attached {
        guard let parts = self.attached.withLock({ $0 }) else {
            unreachable("the reloader is attached before a port opens")
        }
        return parts
    }

    package var reloader: SettingsReloader { self.parts.reloader }
    package var submitter: InputSubmitter { self.parts.submitter }
    var adoptables: [any AdoptableInput] { self.parts.adoptables }

    /// The settings that this node uses now.
    var settings: Settings {
        get async { await self.reloader.current.settings }
    }

    /// - Parameters:
    ///   - number: nil for the newest.
    ///   - seesSecrets: the caller may read secrets, which comments and added headers can hold.
    package func show(_ number: UInt64?, seesSecrets: Bool) async throws -> ConfigDocument {
        let versions = try await self.recentVersions()
        guard number != nil || !versions.isEmpty else { return ConfigDocument() }
        let row = try Self.find(number, in: versions)
        var document = ConfigDocument(row)
        if !seesSecrets { document.text = AddedHeaderMask.text(row.text) }
        // Without the seal key, the plain text can still be shown.
        let bundle = (try? self.bundle(of: row)) ?? (try? self.bundle(of: row, needsParts: false))
        if seesSecrets { document.written = bundle?.written }
        document.files = self.files(in: bundle)
        let editable = SettingsText.editable(document.text, written: document.written)
        if editable != document.text { document.written = editable }
        return document
    }

    package func export(_ number: UInt64?) async throws -> ConfigDocument {
        let row = try Self.find(number, in: try await self.recentVersions())
        var document = ConfigDocument(row)
        // An export needs the parts only for their names.
        var bundle = try (try? self.bundle(of: row)) ?? self.bundle(of: row, needsParts: false)
        document.files = self.files(in: bundle)
        // The files' parts have secrets of the nodes, and `config apply` would not take them.
        bundle.parts = nil
        document.bundle = Base64.text(bundle.encoded)
        return document
    }

    private func files(in bundle: SettingsBundle?) -> [String]? {
        let paths = bundle?.parts?.paths(beside: self.reloader.path) ?? []
        return paths.isEmpty ? nil : paths
    }

    package func history() async throws -> ConfigHistoryDocument {
        var document = ConfigHistoryDocument()
        document.versions = try await self.recentVersions().reversed().map { .init($0) }
        return document
    }

    func difference(_ query: ConfigComparison, seesSecrets: Bool) async throws
        -> ConfigDifferenceDocument
    {
        let versions = try await self.recentVersions()
        let new = try Self.find(query.version, in: versions)
        var old = versions.last { $0.number < new.number }
        if let base = query.base { old = base == 0 ? nil : try Self.find(base, in: versions) }
        let rows = [old, new].compactMap(\.self)
        var bundles: [SettingsBundle]
        // The texts outlive the seal key, and tell all but changes of files and secrets.
        do { bundles = try rows.map(self.bundle) } catch {
            bundles = rows.map(SettingsBundle.init(plainPartOf:))
        }
        let newer = bundles.removeLast()
        let difference = SettingsDifference(from: bundles.first, to: newer)
        var (document, bytes) = (ConfigDifferenceDocument(), 0)
        (document.version, document.base) = (new.number, old?.number ?? 0)
        let shown = difference.changes.map { change -> SettingsDifference.Change in
            guard !seesSecrets else { return change }
            var masked = change
            masked.old = change.old.map { AddedHeaderMask.value($0, of: change.key) }
            masked.new = change.new.map { AddedHeaderMask.value($0, of: change.key) }
            if masked.old == masked.new, masked.note.isEmpty { masked.note = "a value changed" }
            return masked
        }
        document.changes = shown.filter { change in
            let size =
                40 + [change.key, change.old, change.new].reduce(0) { $0 + ($1?.utf8.count ?? 0) }
            guard bytes + size <= ConfigDifferenceDocument.textBytesMax else { return false }
            bytes += size
            return true
        }.map(ConfigChangeDocument.Change.init)
        document.omitted = difference.changes.count - document.changes.count
        if difference.isEmpty, bundles.first?.comments ?? [] != newer.comments {
            document.changes = [.comments]
        }
        document.opensRelaying = difference.opensRelaying
        return document
    }

    func effective(seesSecrets: Bool) async -> EffectiveConfigDocument {
        let current = await self.reloader.current
        var document = EffectiveConfigDocument()
        document.node = self.reloader.started.node.name
        document.version = current.version?.row.number ?? 0
        document.restart = current.settings.keysNeedingRestart(since: self.reloader.started)
        document.values = current.combined.values.map { found in
            var value = EffectiveConfigDocument.Value()
            (value.key, value.value, value.origin) = (found.key, found.value, found.origin)
            if !seesSecrets { value.value = AddedHeaderMask.value(found.value, of: found.key) }
            return value
        }
        return document
    }

    /// Without a quorum, those that this node has.
    private func recentVersions() async throws(NodeError) -> [SettingsVersion] {
        _ = await self.node.tryReadBarrier()
        return try await self.versions()
    }

    /// The oldest first.
    func versions() async throws(NodeError) -> [SettingsVersion] {
        let (versions, state) = await self.node.inspect { queue, state in
            (queue.records.settingsVersions, state)
        }
        if versions.isEmpty, let error = state.unavailability { throw error }
        return versions
    }

    static func find(
        _ number: UInt64?, in versions: [SettingsVersion]
    ) throws(APIError) -> SettingsVersion {
        guard let first = versions.first, let last = versions.last else {
            throw APIError(
                .noSuchVersion,
                "the cluster keeps no settings yet; see posthouse config set and config apply")
        }
        let wanted = number ?? last.number
        guard let row = versions.last(where: { $0.number == wanted }) else {
            throw APIError(
                .noSuchVersion,
                "there is no version \(number ?? 0); the cluster keeps \(first.number) to "
                    + "\(last.number)")
        }
        return row
    }

    func bundle(of row: SettingsVersion) throws(APIError) -> SettingsBundle {
        try self.bundle(of: row, needsParts: true)
    }

    /// - Parameter needsParts: false if the caller reads only the commands' part.
    func bundle(of row: SettingsVersion, needsParts: Bool) throws(APIError) -> SettingsBundle {
        do {
            return try (needsParts ? self.reloader.pages.open(row) : self.node.openRow(row)).bundle
        } catch {
            // Only a key that is on its way is worth another try.
            throw APIError(
                self.node.lacksKey(for: row) ? .conflict : .noSuchVersion, error.description)
        }
    }
}

extension ConfigHistoryDocument.Version {
    init(_ row: SettingsVersion) {
        self.init()
        (self.version, self.time) = (row.number, row.time.rfc3339)
        (self.by, self.summary) = (row.by, row.summary)
    }
}

extension ConfigDocument {
    fileprivate init(_ row: SettingsVersion) {
        self.init()
        (self.version, self.time) = (row.number, row.time.rfc3339)
        (self.by, self.text) = (row.by, row.text)
    }
}
