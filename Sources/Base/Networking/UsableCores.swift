// UsableCores.swift - how many cores this process may keep busy.
//
// Why       NIO counts the machine's cores, and reads only the root cgroup's quota. A service
//           has its limits in its affinity, and in its own cgroup or one above it.
// Standard  proc_pid_status(5), cgroups(7); the kernel's cgroup-v2.rst and sched-bwc.rst.

import NIOCore

package enum UsableCores {
    /// At least 1.
    package static var count: Int { Self.count(of: System.coreCount, reading: SystemFile.text) }

    /// - Parameter read: gives a file's text; nil if there is none.
    static func count(of machine: Int, reading read: (String) -> String?) -> Int {
        let allowed = read("/proc/self/status").flatMap(Self.affinity)
        let quotas = Cgroups.folders(of: "cpu", reading: read).compactMap { Self.quota($0, read) }
        return max(1, quotas.reduce(min(machine, allowed ?? machine), min))
    }

    /// Counts a list like `0-3,8`.
    private static func affinity(_ status: String) -> Int? {
        guard let line = Self.lines(status).first(where: { $0.hasPrefix("Cpus_allowed_list:") }),
            let list = line.split(whereSeparator: \.isWhitespace).last
        else { return nil }
        var count = 0
        for range in list.split(separator: ",") {
            let ends = range.split(separator: "-").compactMap { UInt16($0) }
            guard let first = ends.first, let last = ends.last, first <= last else { return nil }
            count += Int(last - first) + 1
        }
        return count
    }

    /// A cgroup's quota in cores, rounded up. Version 2 has one file for it, and version 1 two.
    private static func quota(_ folder: String, _ read: (String) -> String?) -> Int? {
        let files = ["cpu.max", "cpu.cfs_quota_us", "cpu.cfs_period_us"]
        let words = files.flatMap { read("\(folder)/\($0)")?.split { $0.isWhitespace } ?? [] }
        // Without a quota, the first word is "max" or "-1".
        guard words.count == 2, let quota = Int(words[0]), let period = Int(words[1]),
            quota > 0, period > 0
        else { return nil }
        return (quota - 1) / period + 1
    }

    private static func lines(_ text: String) -> [Substring] { text.split(separator: "\n") }
}
