import Testing

@testable import Networking

@Suite("Usable cores")
struct UsableCoresTests {
    private func count(_ files: [String: String]) -> Int {
        UsableCores.count(of: 128) { files[$0] }
    }

    @Test func `without limits all cores count`() {
        #expect(self.count([:]) == 128)
        let files = ["/proc/self/cgroup": "0::/\n", "/sys/fs/cgroup/cpu.max": "max 100000\n"]
        #expect(self.count(files) == 128)
    }

    @Test(arguments: [("5", 1), ("0-3,8,10-11", 7), ("0-255", 128), ("garbled", 128)])
    func `the affinity limits them`(list: String, cores: Int) {
        let status = "Cpus_allowed:\tff\nCpus_allowed_list:\t\(list)\nMems_allowed_list:\t0\n"
        #expect(self.count(["/proc/self/status": status]) == cores)
    }

    @Test func `the least quota of the own cgroup and those above it counts, rounded up`() {
        var files = [
            "/proc/self/cgroup": "0::/system.slice/posthouse.service\n",
            "/sys/fs/cgroup/system.slice/posthouse.service/cpu.max": "250000 100000\n",
            "/sys/fs/cgroup/system.slice/other.service/cpu.max": "100000 100000\n",
        ]
        #expect(self.count(files) == 3)
        files["/sys/fs/cgroup/system.slice/cpu.max"] = "200000 100000\n"
        #expect(self.count(files) == 2)
    }

    @Test func `cgroups of version 1 have two files`() {
        let files = [
            "/proc/self/cgroup": "5:cpuset:/\n4:cpu,cpuacct:/mail\n",
            "/sys/fs/cgroup/cpu/cpu.cfs_quota_us": "-1\n",
            "/sys/fs/cgroup/cpu/cpu.cfs_period_us": "100000\n",
            "/sys/fs/cgroup/cpu/mail/cpu.cfs_quota_us": "400000\n",
            "/sys/fs/cgroup/cpu/mail/cpu.cfs_period_us": "100000\n",
        ]
        #expect(self.count(files) == 4)
    }
}
