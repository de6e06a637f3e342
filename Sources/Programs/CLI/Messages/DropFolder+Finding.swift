// DropFolder+Finding.swift - the drop folder that this machine's relay looks at.
//
// Order     $POSTHOUSE_DROP_FOLDER; else the relay's settings; else the standard path, if a relay
//           has claimed it.

import CommandIO
import Sendmail
import Settings

extension DropFolder {
    /// For looking at what waits, which may be older than the settings.
    static func forReading(_ terminal: Terminal) -> DropFolder {
        Self.find(terminal) ?? DropFolder(path: Self.standardPath)
    }

    /// Fails if nobody would pick the mail up.
    static func forSending(_ terminal: Terminal) throws(CommandFailure) -> DropFolder {
        if let folder = Self.find(terminal) { return folder }
        throw CommandFailure(
            .tryAgain,
            "the relay takes no mail from sendmail; name it with POSTHOUSE_DATA or "
                + "POSTHOUSE_CONFIG, or set relay.drop_folder in "
                + "\(Human.safe(Self.settingsFile(terminal))) to \(Self.standardPath), create that "
                + "for the relay's user and group with mode 3777, and reload; then send again")
    }

    private static func settingsFile(_ terminal: Terminal) -> String {
        terminal.variable("POSTHOUSE_CONFIG") ?? SetupFiles.defaultSettings
    }

    private static func find(_ terminal: Terminal) -> DropFolder? {
        if let path = terminal.variable(Self.variable) { return DropFolder(path: path) }
        // Most users may not read the settings, and a slip in them must not stop cron's mail.
        let settings = try? SettingsParser.machine(in: Self.settingsFile(terminal))
        let path = settings?.relay.dropFolder
        if let path, path.hasPrefix("/") { return DropFolder(path: path) }
        return path != "" && Self.isStandardClaimed ? DropFolder(path: Self.standardPath) : nil
    }
}
