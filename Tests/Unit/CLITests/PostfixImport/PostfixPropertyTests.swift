import Foundation
import Primitives
import Settings
import TestSupport
import Testing

@Suite("PostfixPropertyTests: random configurations")
struct PostfixPropertyTests {
    /// Each round has its own seed, which a failure names.
    private static let seeds = 0..<UInt64(Campaign.fuzzRounds(100))

    private static let files = [
        "main.cf": """
        myhostname = mx.corp.example
        mynetworks = !10.0.0.1, 10.0.0.0/30 [2001:db8::]/64
          cidr:$config_directory/nets
        relay_domains = a.example ${mydomain?{b.example}:{c.example}}
        relayhost = [out.example]:587
        transport_maps = hash:$config_directory/transport
        smtp_sasl_auth_enable = yes
        smtp_sasl_password_maps = hash:$config_directory/logins
        smtp_generic_maps = inline:{ { root = ops@a.example } }
        header_checks = regexp:$config_directory/checks
        smtpd_milters = { inet:127.0.0.1:8891, default_action=accept }
        maximal_queue_lifetime = 2d
        minimal_backoff_time = 60s
        """,
        "master.cf": """
        smtp inet n - y - - smtpd
        587 inet n - y - - smtpd
          -o { smtpd_client_restrictions = permit_mynetworks, reject }
        """,
        "nets": "192.0.2.0/24 OK", "checks": "/^X-(A|B):/ IGNORE\nif /x/\n/y/ REJECT\nendif",
        "transport": "a.example smtp:[in.example]:26\n.a.example lmtp:inet:[::1]",
        "logins": "[out.example]:587 jo:hunter2",
    ]

    private func translate(_ change: (_ name: String, _ text: String) -> [UInt8]) -> Outcome {
        let folder = Folder()
        for (name, text) in Self.files.sorted(by: { $0.key < $1.key }) {
            _ = folder.write(name, bytes: change(name, text))
        }
        return run("import", "postfix", folder.path, "--all")
    }

    @Test func `the way that a file is saved changes no setting`() {
        let plain = self.translate { Array($1.utf8) }
        #expect(plain.status == 0 && plain.out.contains("hunter2"))
        for seed in Self.seeds {
            var dice = Generator(seed: seed)
            let saved = self.translate { _, text in
                let end = dice.pick(["\n", "\r\n", "\r"])
                let lines = text.split(separator: "\n").map {
                    dice.pick(["", "", end, " \t" + end, "# ö" + end, "  # x" + end]) + $0
                        + dice.pick(["", " ", "\t "])
                }
                let whole = lines.joined(separator: end) + dice.pick(["", end])
                let little = whole.utf16.flatMap { [UInt8($0 & 0xFF), UInt8($0 >> 8)] }
                let big = whole.utf16.flatMap { [UInt8($0 >> 8), UInt8($0 & 0xFF)] }
                let latin1 = whole.utf16.map { UInt8($0) }
                let utf8 = Array(whole.utf8)
                return dice.pick([
                    utf8, [0xEF, 0xBB, 0xBF] + utf8, [0xFF, 0xFE] + little, [0xFE, 0xFF] + big,
                    latin1,
                ])
            }
            #expect(saved.out == plain.out && saved.status == 0, "seed \(seed)")
        }
    }

    @Test func `damaged files give settings or a refusal, and no note shows the password`() {
        let pieces = [
            "{", "}", "$", "${", "$(", "!", "[", "]", ":", ",", "=", "\n", "\n ", "#", "\"", "\\",
            "\0", "é", "*", "@", "-o ", "0", "99999999999999999999", "$mynetworks", "static:",
        ]
        for seed in Self.seeds {
            var dice = Generator(seed: seed)
            let outcome = self.translate { name, text in
                var bytes = Array(text.utf8)
                for _ in 0..<(name == "logins" ? 0 : dice.below(2 + bytes.count / 60)) {
                    let start = dice.below(bytes.count + 1)
                    let end = min(bytes.count, start + dice.below(4))
                    bytes.replaceSubrange(start..<end, with: dice.pick(pieces).utf8)
                }
                return bytes
            }
            let told = outcome.messages.joined(separator: "\n")
            #expect([0, 65, 78].contains(outcome.status), "seed \(seed)")
            #expect(!told.contains("hunter2") && !told.contains("not TOML"), "seed \(seed)")
        }
    }

    @Test func `a client may relay exactly if its first match in mynetworks allows it`() throws {
        for seed in Self.seeds {
            var dice = Generator(seed: seed)
            let patterns = (0...dice.below(6)).map { _ in
                let bits = dice.below(7)
                return (
                    base: (dice.below(64) >> bits) << bits, bits: bits, allows: dice.below(3) > 0
                )
            }
            let list = patterns.map { "\($0.allows ? "" : "!")10.0.0.\($0.base)/\(32 - $0.bits)" }
            let main = "mynetworks = " + list.joined(separator: dice.pick([" ", ", ", "\n\t"]))
            let allow = try ImportedPostfix(main).settings.relay.allow
            let wrong = (0...64).filter { host in
                let match = patterns.first { host >> $0.bits == $0.base >> $0.bits }
                let address = IPAddress(v4: 0x0A00_0000 + UInt32(host))
                return allow.contains { $0.contains(address) } != (match?.allows ?? false)
            }
            #expect(wrong.isEmpty, "seed \(seed): \(main)")
        }
    }

    @Test func `mail takes the transport that Postfix finds for its domain`() throws {
        let domains = ["example", "a.example", "b.example", "a.a.example", "b.a.a.example"]
        for seed in Self.seeds {
            var dice = Generator(seed: seed)
            let keys = (0...dice.below(6)).map { _ in
                dice.below(10) == 0 ? "*" : dice.pick(["", "."]) + dice.pick(domains)
            }
            let table = keys.enumerated().map { "\($1) smtp:[h\($0).example]" }
            let routes = try ImportedPostfix(
                "relayhost = [out.example]\ntransport_maps = hash:/etc/postfix/transport",
                ["transport": table.joined(separator: "\n")]
            ).settings.routes
            for domain in domains {
                // transport(5): the domain, its parents with a dot in front, then "*".
                let parents = domain.indices.filter { domain[$0] == "." }.map { "\(domain[$0...])" }
                let row = ([domain] + parents + ["*"]).compactMap(keys.firstIndex(of:)).first
                let route = routes.first {
                    $0.domains.contains {
                        $0 == domain || $0.first == "*" && domain.hasSuffix($0.dropFirst())
                    }
                }
                #expect(
                    route?.via.host == row.map { "h\($0).example" } ?? "out.example", "seed \(seed)"
                )
            }
        }
    }
}

extension Generator {
    fileprivate mutating func pick<Value>(_ values: [Value]) -> Value {
        values[self.below(values.count)]
    }
}
