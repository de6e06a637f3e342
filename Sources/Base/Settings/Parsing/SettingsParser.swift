// SettingsParser.swift - from the text of a settings file to checked settings.
//
// Takes     TOML; the files that it names, through FileAccess.
// Gives     settings in range, or every fault with its line and remedy.
// Never     a partial result: if there is any fault, no settings are returned.

import Primitives

package enum SettingsParser {
    /// Bytes of a settings file, at most.
    package static let textBytesLimit = FileAccess.limitBytes

    /// The folder beside the settings file whose `*.toml` files are read too.
    package static func folder(beside path: String) -> String {
        Self.folder(of: path) + "posthouse.d"
    }

    /// The part of a path up to its last slash, which may be empty.
    package static func folder(of path: String) -> String {
        path.lastIndex(of: "/").map { String(path[...$0]) } ?? ""
    }

    /// Reads and checks the file at `path`, and the files of posthouse.d beside it.
    ///
    /// - Throws: all faults that were found, also if a file itself cannot be read.
    package static func load(
        _ path: String, files: FileAccess = .system
    ) throws(SettingsFaults) -> Settings {
        try Self.checked(Self.documents(path, files), path: path, files: files)
    }

    /// The table `[admin]` as it is written, for commands that look for this machine's node. They
    /// must work while another table has a fault, and for users who may not read the keys.
    package static func admin(in path: String) throws(SettingsFaults) -> Settings.Admin {
        let reading = try Self.readingWithoutRules(path, .system)
        guard !reading.faulty.contains(where: { $0.hasPrefix("admin") }) else {
            throw SettingsFaults(path: path, faults: reading.faults)
        }
        return reading.settings.admin
    }

    /// A node's own files, with each value in range but nothing else checked. They tell where the
    /// node keeps the cluster's settings, without which the rest may be incomplete.
    package static func machine(
        in path: String, files: FileAccess = .system
    ) throws(SettingsFaults) -> Settings {
        let reading = try Self.readingWithoutRules(path, files)
        guard reading.faults.isEmpty else {
            throw SettingsFaults(path: path, faults: reading.faults)
        }
        return reading.settings
    }

    /// There may be 100,000 access rules, and none tells anything about the machine.
    private static func readingWithoutRules(
        _ path: String, _ files: FileAccess
    ) throws(SettingsFaults) -> Reading {
        var documents = try Self.documents(path, files)
        for index in documents.indices {
            documents[index].entries.removeAll { $0.key == Catalogue.access.name }
        }
        return Reading(documents, mainFile: path)
    }

    /// What one layer states.
    package static func written(
        in documents: [SettingsDocument], path: String
    ) throws(SettingsFaults) -> [WrittenSetting] {
        try Self.written(in: Reading(documents, mainFile: path, isLayer: true), path: path)
    }

    package static func written(in reading: Reading, path: String) throws(SettingsFaults)
        -> [WrittenSetting]
    {
        guard reading.faults.isEmpty else {
            throw SettingsFaults(path: path, faults: reading.faults)
        }
        return WrittenSetting.all(of: reading)
    }

    /// - Parameter staysRelative: relative paths are given from the main file's folder, instead of
    ///   from the working directory.
    package static func documents(
        _ path: String, _ files: FileAccess, withFolder: Bool = true, staysRelative: Bool = false
    ) throws(SettingsFaults) -> [SettingsDocument] {
        var documents: [SettingsDocument] = []
        var faults: [SettingsFault] = []
        var names: [String?] = [nil]
        let folder = Self.folder(beside: path)
        do {
            // Editors keep locks and copies under names that begin with a dot.
            let listed = withFolder ? try files.list(folder) : []
            names += listed.filter { $0.hasSuffix(".toml") && !$0.hasPrefix(".") }
                .sorted().map { "\(folder)/\($0)" }
        } catch .missing {
            // The folder is optional.
        } catch {
            faults.append(Place(file: folder).fault("the folder \(error.text)", "make it readable"))
        }
        for file in names {
            do {
                let document = try Self.document(Self.text(file, path, files), file: file)
                let own = Self.folder(of: file ?? path)
                if !staysRelative,
                    let fault = RelativePaths.faultOfData(in: document, from: own, files)
                {
                    faults.append(fault)
                }
                let base = own.dropFirst(staysRelative ? Self.folder(of: path).count : 0)
                documents.append(RelativePaths.resolving(document, from: String(base)))
            } catch {
                faults.append(error)
            }
        }
        guard faults.isEmpty else { throw SettingsFaults(path: path, faults: faults) }
        return documents
    }

    /// Reads and checks one text; `path` is for messages only.
    package static func parse(
        _ text: String, path: String, files: FileAccess = .system
    ) throws(SettingsFaults) -> Settings {
        let document: SettingsDocument
        do {
            document = try Self.document(text, file: nil)
        } catch {
            throw SettingsFaults(path: path, faults: [error])
        }
        return try Self.checked([document], path: path, files: files)
    }

    private static func text(
        _ file: String?, _ mainFile: String, _ files: FileAccess
    ) throws(SettingsFault) -> String {
        let bytes: [UInt8]
        do {
            bytes = try files.read(file ?? mainFile)
        } catch .tooLarge {
            throw Place(file: file).fault(
                "the settings file \(FileAccess.Failure.tooLarge.text)",
                "keep it below \(Quantity.print(bytes: Self.textBytesLimit))")
        } catch {
            throw Place(file: file).fault(
                "the settings file \(error.text)",
                file == nil ? "give its path with --config" : "make it readable, or remove it")
        }
        guard bytes.count <= Self.textBytesLimit else {
            throw Place(file: file).fault(
                "\(bytes.count) bytes are too many for a settings file",
                "keep it below \(Quantity.print(bytes: Self.textBytesLimit))")
        }
        do {
            return try SavedText.read(bytes)
        } catch {
            throw Place(file: file, line: error.line).fault(error.what, "save the file as UTF-8")
        }
    }

    package static func document(
        _ text: String, file: String?
    ) throws(SettingsFault) -> SettingsDocument {
        do {
            return SettingsDocument(
                file: file, entries: try RawNode.document(text), lines: LineIndex(text))
        } catch {
            throw Place(file: file, line: error.line)
                .fault("not TOML: \(error.what)", Self.remedy(text, error.line))
        }
    }

    package static func checked(
        _ documents: [SettingsDocument], path: String, files: FileAccess
    ) throws(SettingsFaults) -> Settings {
        let reading = Reading(documents, mainFile: path)
        var settings = reading.settings
        let empty = reading.emptyConditions.filter { !$0.isStored }
        let faulty = reading.faulty.union(empty.map(\.path))
        var check = Check(places: reading.places, faulty: faulty, files: files)
        check.all(&settings)
        check.zone(&settings.node)
        let faults = reading.faults + empty.map(\.fault) + check.faults
        guard faults.isEmpty else { throw SettingsFaults(path: path, faults: faults) }
        settings.origins = Origins(reading.places)
        settings.warnings += reading.emptyConditions.map(\.faultOfVersion)
        settings.warnings += check.warnings + documents.flatMap(\.warningsOfLiteralText)
        settings.warnings = Warnings.of(settings, path: path, places: reading.places, files: files)
        return settings
    }

    /// Text pasted from a web page or word processor may contain look-alike quotes or spaces.
    private static func remedy(_ text: String, _ number: Int) -> String {
        let lines = SavedText.lines(of: text, edges: .lineEnds)
        let line = lines.indices.contains(number - 1) ? lines[number - 1].text : ""
        if line.unicodeScalars.contains(where: { "“”„‟‘’‚«»″′".unicodeScalars.contains($0) }) {
            return "type the quotes of this line again, as \" or '"
        }
        if line.unicodeScalars.contains(where: { $0.value > 0x7F && $0.properties.isWhitespace }) {
            return "type the spaces of this line again: one is a no-break space"
        }
        if let flaw = SavedText.flaw(in: line) { return "type this line again: it \(flaw.what)" }
        return "see https://toml.io/en/v1.0.0"
    }
}
