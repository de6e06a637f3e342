import Foundation
import Primitives
import SMTP
import Testing

@Suite("Who may send where, RFC 5321 §3.6.2")
struct RelayPolicyTests {
    private let policy = RelayPolicy(
        domains: ["ours.example", "*.sub.example"],
        local: LocalAddresses(hostname: "relay.example", domain: "", routes: []))

    private func decide(_ text: String, mayRelay: Bool) -> RelayPolicy.Decision? {
        guard let path = Path.address(text) else { return nil }
        let address = self.policy.address(
            of: Recipient(address: path.address), mayRelay: mayRelay)
        return self.policy.decide(Recipient(address: address), mayRelay: mayRelay)
    }

    @Test(arguments: [
        "victim%there.example@ours.example", "victim%there@x.sub.example", "victim%@ours.example",
        "%there.example@ours.example", "there.example!victim@ours.example", "a!b!c@ours.example",
        "\"victim@there.example\"@ours.example", "\"victim\\@there.example\"@ours.example",
        "\"victim\\%there.example\"@ours.example", "\"a b%there.example\"@ours.example",
        "\"@one.example,@two.example:victim@there.example\"@ours.example",
        "@one.example:victim%there.example@ours.example", "\"victim@there\"@OURS.example",
        "..victim%there.example@ours.example",
        // What NFKC makes of these: %, @, !.
        "victim％there.example@ours.example", "victim＠there.example@ours.example",
        "there.example！victim@ours.example", "victim﹪there.example@ours.example",
        "victim﹫there.example@ours.example", "there﹗victim@ours.example",
        "there‼victim@ours.example",
    ])
    func `a route in front of our domain is for clients that may relay`(_ address: String) {
        #expect(self.decide(address, mayRelay: false) == .refuse(.routedAddress))
        #expect(self.decide(address, mayRelay: true) == .accept(.ours))
    }

    @Test(arguments: [
        "list-bounce+user=example.org@ours.example", "prvs=1234abcdef=user@ours.example",
        "SRS0=HHH=TT=example.org=user@ours.example",
        "SRS1=HHH=fwd.example==HHH=TT=a=b@ours.example",
        "bounces+1234567-89ab-first.last=example.org@x.sub.example", "o'hara&co@ours.example",
        "a/b=c?d^e_f`g{h|i}j~k*l#m$n@ours.example", "jörg@ours.example", "a..b@ours.example",
        "\"john doe\"@ours.example", "@one.example,@two.example:user@ours.example",
    ])
    func `addresses of lists, forwarders and people come from anyone`(_ address: String) {
        #expect(self.decide(address, mayRelay: false) == .accept(.ours))
    }

    @Test func `whatever becomes one of the signs by NFKC counts as one, and nothing else`() throws
    {
        let script = """
            import unicodedata
            for c in range(0x80, 0x110000):
                if set("@%!") & set(unicodedata.normalize("NFKC", chr(c))): print("%x" % c)
            """
        let process = Process()
        process.executableURL = URL(fileURLWithPath: "/usr/bin/python3")
        process.arguments = ["-c", script]
        let pipe = Pipe()
        process.standardOutput = pipe
        try process.run()
        let output = String(
            decoding: pipe.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
        process.waitUntilExit()
        let signs = Set(output.split(separator: "\n").compactMap { UInt32($0, radix: 16) })
        #expect(signs.count >= 10)
        for value in 0x80...0xFFFF as ClosedRange<UInt32> {
            guard let scalar = Unicode.Scalar(value) else { continue }
            let decision = self.decide("a\(scalar)b@ours.example", mayRelay: false)
            let isRoute = decision == .refuse(.routedAddress)
            if isRoute != signs.contains(value) { Issue.record("U+\(String(value, radix: 16))") }
        }
    }

    @Test func `the relay's own postmaster is reached by everybody`() {
        for text in ["postmaster", "PostMaster", "postmaster@relay.example"] {
            for mayRelay in [false, true] {
                #expect(self.decide(text, mayRelay: mayRelay) == .accept(.postmaster), "\(text)")
            }
        }
        #expect(self.decide("root@relay.example", mayRelay: false) == .refuse(.relayDenied))
        #expect(self.decide("postmaster@other.example", mayRelay: false) == .refuse(.relayDenied))
        #expect(self.decide("postmaster@localhost", mayRelay: false) == .refuse(.relayDenied))
        #expect(self.decide("root", mayRelay: false) == .refuse(.badRecipient))
    }
}

@Suite("Addresses of one machine")
struct LocalAddressesTests {
    private func addresses(_ domain: String = "", routes: [String] = []) -> LocalAddresses {
        LocalAddresses(hostname: "relay.example", domain: domain, routes: routes)
    }

    private static let ownNames = [
        "root", "root@localhost", "root@localhost.localdomain", "root@printer.localhost",
        "root@localhost6.localdomain6", "root@[127.0.0.1]", "root@[127.0.1.1]", "root@[IPv6:::1]",
    ]

    @Test(arguments: Self.ownNames)
    func `a sender gets the domain of the settings`(_ address: String) {
        #expect(self.addresses().sender(address) == "root@relay.example")
        #expect(self.addresses("example.com").sender(address) == "root@example.com")
    }

    @Test(arguments: Self.ownNames)
    func `a recipient is the postmaster's unless its domain has a way`(_ address: String) {
        #expect(self.addresses().recipient(address) == "root")
        #expect(self.addresses(routes: ["*"]).recipient(address) == "root")
        #expect(
            self.addresses(routes: ["*", "relay.example"]).recipient(address)
                == "root@relay.example")
        #expect(self.addresses("example.com").recipient(address) == "root@example.com")
    }

    @Test func `addresses with a domain of others stay`() {
        for address in [
            "", "a@b.example", "a@localhost.example", "a@notlocalhost", "a@[192.0.2.1]",
            "a@localhost.localdomain.example", "\"a@localhost\"@b.example",
        ] {
            #expect(self.addresses().sender(address) == address)
            #expect(self.addresses().recipient(address) == address)
        }
        #expect(self.addresses(routes: ["localhost"]).recipient("a@localhost") == "a@localhost")
    }

    @Test func `what holds an at sign in quotes never stands alone`() {
        #expect(
            self.addresses().recipient("\"a@b\"@localhost") == "\"a@b\"@relay.example")
    }

    @Test func `the postmaster of the relay's own name is the relay's, but for a route`() {
        #expect(self.addresses().recipient("postmaster@relay.example") == "postmaster")
        #expect(self.addresses().recipient("root@relay.example") == "root@relay.example")
        #expect(
            self.addresses(routes: ["*.example"]).recipient("postmaster@relay.example")
                == "postmaster@relay.example")
        #expect(self.addresses("example.com").recipient("postmaster@localhost") == "postmaster")
    }
}
