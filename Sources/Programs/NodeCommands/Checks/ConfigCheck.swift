// ConfigCheck.swift - all that `check config` and `doctor` find in settings that could be read.

import API
import Primitives
import Settings
import SettingsFiles

struct ConfigCheck {
    let certificates: CertificateCheck
    /// Without those of `certificates`.
    let warnings: [SettingsFault]

    /// - Parameter isNode: see `KeyCheck`.
    init(_ settings: Settings, now: WallTime, isNode: Bool = false) {
        self.certificates = CertificateCheck(settings, now: now)
        self.warnings = [
            settings.warnings, UsageWarnings.users(settings),
            NextHostCheck(settings: settings).warnings(),
            ProxyCheck.warnings(settings), KeyCheck.warnings(settings, isNode: isNode),
        ].flatMap(\.self)
    }

    func checks(_ settings: Settings) -> [DoctorDocument.Check] {
        typealias Check = DoctorDocument.Check
        let general = self.warnings.map { warning in
            // A warning about a line of a list or of the users means nothing without its place.
            let file = warning.file.flatMap { $0.hasSuffix(".toml") ? nil : $0 }
            let place = warning.line > 0 ? file.map { "\($0):\(warning.line): " } : nil
            let text = settings.withPaths((place ?? "") + warning.what)
            return Check(.warning, "settings", text, remedy: warning.remedy)
        }
        let unusable = self.certificates.faults + self.certificates.outOfDate
        let certificates = (self.certificates.faults + self.certificates.warnings).map {
            Check(
                unusable.contains($0) ? .error : .warning, "certificate",
                settings.withPaths($0.what), remedy: $0.remedy)
        }
        let fine = Check(.ok, "certificate", "no certificate has a fault or expires soon")
        let (what, remedy) = Version.unoptimizedWarning
        let build: [Check] =
            Version.isOptimized ? [] : [Check(.warning, "program", what, remedy: remedy)]
        return (general.isEmpty ? [Check(.ok, "settings", "no faults")] : general)
            + (certificates.isEmpty ? [fine] : certificates) + build
    }
}
