// ParsedCommands.swift - parses the commands' part of a bundle once, however often it is used.
//
// One change of the settings asks a dozen questions of the present text and of the new one. For a
// file with thousands of tables, parsing the text takes longer than any of the answers. So the last
// two texts stay parsed.

import Settings
import Synchronization

final class ParsedCommands: Sendable {
    private static let keptMax = 2
    /// The one that was used last is at the end.
    private static let kept = Mutex<[ParsedCommands]>([])

    private let text: String
    private let sources: [Place]
    /// Its places are those in the operator's files.
    let document: SettingsDocument
    private let cachedReading = Mutex<Reading?>(nil)

    private init(_ bundle: SettingsBundle, file: String) throws(SettingsFault) {
        self.text = bundle.text
        self.sources = bundle.sources
        var document = try SettingsParser.document(
            StoredNames.current(toml: bundle.text), file: file)
        document.file = SettingsBundle.name(ofVersion: nil)
        document.storedSources = bundle.sources
        self.document = document
    }

    /// - Parameter file: the name for a fault.
    static func of(_ bundle: SettingsBundle, file: String) throws(SettingsFault) -> ParsedCommands {
        let known = Self.kept.withLock { kept in
            kept.first { $0.text == bundle.text && $0.sources == bundle.sources }
        }
        let parsed = if let known { known } else { try Self(bundle, file: file) }
        Self.kept.withLock { kept in
            kept = (kept.filter { $0 !== parsed } + [parsed]).suffix(Self.keptMax)
        }
        return parsed
    }

    /// The values of this part alone, in range but otherwise unchecked.
    var reading: Reading {
        self.cachedReading.withLock { cached in
            let reading = cached ?? Reading([self.document], mainFile: "", isLayer: true)
            cached = reading
            return reading
        }
    }
}
