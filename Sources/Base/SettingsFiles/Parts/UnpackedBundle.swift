// UnpackedBundle.swift - a bundle as ordinary files again, with its secrets, for an export.

package import Settings

extension SettingsBundle {
    /// A settings file, and the files that it names beside it. Their names are ours, so that a
    /// stored path cannot lead out of the folder.
    package func unpacked() throws(SettingsFaults) -> (
        text: String, files: [(name: String, bytes: [UInt8])]
    ) {
        let settings = try SettingsParser.written(in: [self.document(version: 0)], path: "")
        var lines = self.text.split(separator: "\n", omittingEmptySubsequences: false)
            .map(String.init)
        var files: [(name: String, bytes: [UInt8])] = []
        var names: [String: String] = [:]
        for value in settings.flatMap(\.values) {
            guard let path = value.reference, let bytes = self.files[path] else { continue }
            if value.key.content == .file, names[path] == nil {
                let name = "\(files.count + 1)-\(path.split(separator: "/").last?.suffix(60) ?? "")"
                names[path] = name
                files.append((name, bytes))
            }
            lines[value.place.line - 1] = Settings.line(
                value.key.name, names[path] ?? String(decoding: bytes, as: UTF8.self))
        }
        let text = StoredNames.current(toml: lines.joined(separator: "\n"))
        return (self.written.map { SettingsText.layout(of: $0, for: text) } ?? text, files)
    }
}
