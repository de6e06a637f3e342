// Volume.swift - tells whether a folder ends with its container, or with a reboot.
//
// Standard  proc_pid_mountinfo(5).

import CLI
import Glibc
import Networking
import Settings

enum Volume {
    static func warning(for data: String) -> SettingsFault? {
        // Without /proc nothing is known, and nothing is said.
        guard let mounts = try? SetupFiles.read("/proc/self/mountinfo"),
            let real = realpath(data, nil)
        else { return nil }
        defer { free(real) }
        let path = String(cString: real).replacing(" ", with: "\\040") + "/"
        var mount: (point: Substring, type: Substring) = ("", "")
        for line in mounts.split(separator: "\n") {
            let fields = line.split(separator: " ")
            guard fields.count > 4, let type = fields.drop(while: { $0 != "-" }).dropFirst().first
            else { continue }
            let point = fields[4] == "/" ? "" : fields[4]
            if path.hasPrefix("\(point)/"), point.count >= mount.point.count {
                mount = (point, type)
            }
        }
        let isInMemory = mount.type == "tmpfs" || mount.type == "ramfs"
        let isContainer = mount.type.contains("overlay") || ContainerHost.isInContainer
        guard isInMemory || mount.point.isEmpty && isContainer else { return nil }
        let end = isInMemory ? "the next reboot" : "the container"
        return SettingsFault(
            what: "\(data) is on no volume, so queued mail is lost with \(end)",
            remedy: "mount one there, as with docker run -v posthouse:\(data)")
    }
}
