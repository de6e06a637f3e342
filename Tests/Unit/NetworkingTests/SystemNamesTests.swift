import Primitives
import Testing

@testable import Networking

@Suite("What the system says about names, resolv.conf(5), hosts(5)")
struct SystemNamesTests {
    @Test(
        arguments: [
            ("192.0.2.53", "192.0.2.53"), ("::1@5353", "::1@5353"),
            ("fe80::1%eth0", "fe80::1%eth0"),
            ("fe80::1%eth0@5353", "fe80::1%eth0@5353"), ("127.0.0.1@53", "127.0.0.1"),
            ("dns.example", nil), ("127.0.0.1@0", nil), ("127.0.0.1@65536", nil), ("::1%", nil),
            ("127.0.0.1%lo", nil), ("::1%sixteen-letters.", nil), ("::1%a%b", nil), ("", nil),
        ] as [(String, String?)])
    func `servers have a port and an interface`(text: String, read: String?) {
        #expect(DNSServerAddress(text)?.description == read)
    }

    @Test func `servers, the last search list, ndots`() {
        let names = SystemNames(
            """
            # nameserver 192.0.2.1
            nameserver 192.0.2.2
            nameserver\tfe80::1%eth0
             nameserver 192.0.2.3
            nameserver here
            domain old.example
            search  corp.example.  lab.example
            options rotate ndots:2
            """, hostName: "a.host.example")
        #expect(names.servers.map(\.description) == ["192.0.2.2", "fe80::1%eth0"])
        #expect(names.search == ["corp.example", "lab.example"])
        #expect(names.dots == 2)
        #expect(SystemNames("", hostName: "a.host.example").search == ["host.example"])
        #expect(SystemNames("", hostName: "a").search == [])
        #expect(SystemNames("search .\n", hostName: "a.host.example").search == [])
    }

    @Test func `each list has its limit`() {
        let servers = (0...SystemNames.Limit.servers).map { "nameserver 192.0.2.\($0)\n" }.joined()
        #expect(SystemNames(servers).servers.count == SystemNames.Limit.servers)
        let domains = (0...SystemNames.Limit.search).map { "d\($0)" }.joined(separator: " ")
        #expect(SystemNames("search \(domains)").search.count == SystemNames.Limit.search)
        #expect(SystemNames("options ndots:15").dots == 15)
        #expect(SystemNames("options ndots:16").dots == 15)
    }

    @Test func `short names are completed first, long ones last, a final dot ends it`() {
        let names = SystemNames("search corp.example lab.example")
        #expect(
            names.candidates(for: "hub") == ["hub.corp.example", "hub.lab.example", "hub"])
        #expect(
            names.candidates(for: "hub.lab")
                == ["hub.lab", "hub.lab.corp.example", "hub.lab.lab.example"])
        #expect(names.candidates(for: "hub.") == ["hub"])
    }

    @Test func `all addresses of a name, whatever stands beside it`() {
        let long = (0..<5000).map { "name\($0)" }.joined(separator: " ")
        let text = """
            192.0.2.1 hub.example HUB # 192.0.2.9 hub
            # 192.0.2.2 hub
            192.0.2.3\t\(long) hub
            2001:db8::1 hub\r
            192.0.2.1 hub
            nonsense hub
            192.0.2.4 hubs
            """
        #expect(
            HostsFile.addresses(of: "Hub", in: text).map(\.description)
                == ["192.0.2.1", "192.0.2.3", "2001:db8::1"])
        #expect(HostsFile.addresses(of: "192.0.2.1", in: text).isEmpty)
    }

    @Test func `a file that is replaced counts, one without servers does not`() throws {
        let files = try Files()
        let path = try files.write("resolv.conf", "nameserver 192.0.2.1\n")
        var watched = WatchedNames(path)
        let first = Instant.zero + .seconds(10)
        #expect(watched.hasChanged(at: first) == false)
        _ = try files.write("resolv.conf", "")
        #expect(watched.hasChanged(at: first + WatchedNames.interval) == false)
        #expect(watched.names.servers.map(\.description) == ["192.0.2.1"])
        _ = try files.write("resolv.conf", "nameserver 192.0.2.2\n")
        // Looked at a moment ago.
        #expect(watched.hasChanged(at: first + WatchedNames.interval + .milliseconds(1)) == false)
        #expect(
            watched.hasChanged(at: first + WatchedNames.interval + WatchedNames.interval) == true)
        #expect(watched.names.servers.map(\.description) == ["192.0.2.2"])
        #expect(
            WatchedNames("\(files.path)/none").names.servers.map(\.description) == ["127.0.0.1"])
    }
}
