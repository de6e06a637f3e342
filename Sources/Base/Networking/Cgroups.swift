// Cgroups.swift - finds the folders in which the kernel states this process's limits.
//
// Standard  cgroups(7).

enum Cgroups {
    /// The own cgroup and those above it, of version 1 and 2. A container sees only some of them.
    ///
    /// - Parameter read: gives a file's text; nil if there is none.
    static func folders(of controller: Substring, reading read: (String) -> String?) -> [String] {
        (read("/proc/self/cgroup") ?? "").split(separator: "\n").flatMap { line -> [String] in
            // `ID:CONTROLLERS:PATH`; version 2 names no controllers.
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3,
                fields[1].isEmpty || fields[1].split(separator: ",").contains(controller)
            else { return [] }
            let root = fields[1].isEmpty ? "/sys/fs/cgroup" : "/sys/fs/cgroup/\(controller)"
            let names = fields[2].split(separator: "/").map(String.init)
            return (0...names.count).map { ([root] + names.prefix($0)).joined(separator: "/") }
        }
    }
}
