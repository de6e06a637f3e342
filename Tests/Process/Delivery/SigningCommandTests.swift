// SigningCommandTests.swift - dkim new, check and import; check sender.

import Foundation
import Testing

extension ProcessTests {
    @Suite("Commands for signing", .timeLimit(.minutes(5))) struct SigningCommandTests {
        private let rig: SigningRig

        init() throws { self.rig = try SigningRig() }

        private func expect(
            _ words: String, _ status: Int, _ texts: String...,
            at place: SourceLocation = #_sourceLocation
        ) throws {
            let ended = try self.rig.command(words)
            let said = ended.outputText + ended.errorText
            #expect(ended.status == status, "\(said)", sourceLocation: place)
            for text in texts { #expect(said.contains(text), sourceLocation: place) }
        }

        @Test func `a new key belongs to the relay, and its record is checked`() throws {
            try run("install", ["-d", "-o", "nobody", self.rig.folder.path + "/data"])
            try run("chmod", ["755", self.rig.folder.path])
            try self.expect("domain check", 66, "dkim new")
            let record = try self.rig.make("Bücher.example.")
            #expect(record.hasPrefix("s1._domainkey.xn--bcher-kva.example. TXT \"v=DKIM1; k=rsa;"))
            #expect(record.components(separatedBy: "\"").map(\.count).max() == 255)
            let file = self.rig.keys + "/xn--bcher-kva.example/s1.pem"
            #expect(try run("stat", ["-c", "%a %U", file]).outputText == "600 nobody\n")
            try self.expect("dkim new bücher.example --selector S1", 65, "exists")
            try self.expect("dkim new a.example --selector ../x", 64)
            try self.expect("dkim new ../a.example", 64)
            try self.expect("domain check", 65, "no record", record)
            self.rig.names.set("s1._domainkey.xn--bcher-kva.example", [.fails])
            try self.expect("domain check", 75, "SERVFAIL")
            self.rig.publish(record.replacing("k=rsa", with: "t=y"))
            try self.expect("domain check", 65, "test mode")
            self.rig.publish(record)
            try self.expect("domain check news.bücher.example", 0, "2048 bits", "signed with")
            try run("chown", ["root", file])
            try self.expect("domain check", 65, "chown nobody")
        }

        @Test func `each unfit key is named with its fault`() throws {
            let script = """
                mkdir -p "$0/a.example" && chmod 755 "$0/.." "$0" "$0"/* && cd "$0/a.example"
                openssl genrsa -out short.pem 512
                openssl genrsa -traditional 1024 | sed 's/$/\\r/' > weak.pem; chmod 644 weak.pem
                openssl pkey -in weak.pem -aes128 -passout pass:secret -out locked.pem
                openssl ecparam -name prime256v1 -genkey -out curve.pem
                head -c 300 weak.pem > half.pem; touch empty.pem
                """
            #expect(try run("sh", ["-ec", script, self.rig.keys]).status == 0)
            for (words, status) in [("domain check", 65), ("check config", 0)] {
                try self.expect(
                    words, status, "short.pem has 512 bits", "weak.pem has 1024 bits",
                    "weak.pem is open to every user", "locked.pem is encrypted",
                    "curve.pem is neither", "half.pem holds no", "empty.pem holds no")
            }
        }

        @Test(arguments: [
            "Domain a.example, b.example\r\nSELECTOR m # note\r\nKeyFile OLD/a.example.m.key\r\n",
            "KeyTable refile:OLD/table\nSigningTable refile:OLD/uses\n",
            "KeyTable csl:k=%:m:OLD/%.m.key\nSigningTable csl:*=k\n",
            "selector = m; /* note */\npath = \"OLD/$domain.$selector.key\";\n",
            "key_table = 'OLD/table'\nsigning_table = ['*@a.example a', '*@b.example b']\n",
            "domain { a.example { selectors [ { path: 'OLD/a.example.m.key'; selector: 'm' } ] }\n"
                + "\"b.example\" { selector = 'm'; path = 'OLD/${domain}.m.key'; } }",
        ])
        func `imported keys keep their records`(configuration: String) throws {
            let old = self.rig.folder.path
            let record = try self.rig.make("a.example", "m --keys \(old)/{domain}.{selector}.key")
            try run("cp", ["\(old)/a.example.m.key", "\(old)/b.example.m.key"])
            self.rig.publish(record + record.replacing("a.example", with: "b.example"))
            let inline = try String(contentsOfFile: "\(old)/a.example.m.key", encoding: .utf8)
                .split(separator: "\n").dropFirst().dropLast().joined()
            try self.rig.folder.write(
                "table",
                "a a.example:m:\(old)/a.example.m.key\nb %:m:\(inline)\nunused c.example:m:/none\n")
            try self.rig.folder.write("uses", "*@a.example a\n*@*.b.example b\n")
            let file = try self.rig.folder.write("conf", configuration.replacing("OLD", with: old))
            try self.expect("domain import \(file)", 0, "a.example/m copied", "b.example/m copied")
            try self.expect("domain import \(file)", 0, "is already at")
            try self.expect("domain check", 0, "a.example/m: the", "b.example/m: the")
            // What an import that was killed leaves behind.
            try self.rig.folder.write("keys/a.example/m.pem", "")
            try self.expect("domain import \(file)", 65, "m.pem exists, and holds no complete")
        }

        @Test func `an import says what it leaves out`() throws {
            let file = try self.rig.folder.write(
                "conf", "KeyTable csl:k=a.example:m:/none\nSigningTable csl:*=k\n")
            try self.expect(
                "domain import \(file)", 65, "/none does not exist", "own = \"a.example\"")
        }

        @Test func `check sender names each record until all are published`() throws {
            let (names, check) = (self.rig.names, "check sender news.a.example")
            try self.expect(check, 65, "recipients see the smart host")
            var direct = RelaySettings(dnsPort: names.port, extra: self.rig.table)
            direct.delivery = "public_address = ['192.0.2.1']"
            try self.rig.folder.write("posthouse.toml", direct.text(folder: self.rig.folder.path))
            try self.expect(
                check + " --from 192.0.2.1", 65, "relay.posthouse.example. A 192.0.2.1",
                "1.2.0.192.in-addr.arpa. PTR relay.posthouse.example.", "domain add news.a.example",
                "TXT \"v=spf1 ip4:192.0.2.1 ~all\"", "_dmarc.news.a.example. TXT")
            names.set("relay.posthouse.example", [.a("192.0.2.1")])
            names.set("1.2.0.192.in-addr.arpa", [.ptr("relay.posthouse.example")])
            names.set("a.example", [.mx(1, "mx.a.example"), .txt("v=spf1 mx/24 -all")])
            names.set("mx.a.example", [.a("192.0.2.9")])
            names.set("_dmarc.a.example", [.txt("v=DMARC1; p=reject")])
            self.rig.publish(try self.rig.make("a.example"))
            for (terms, status, text) in [
                ("mx:a.example -all", 65, "\"v=spf1 ip4:192.0.2.1 mx:a.example -all\""),
                ("-ip4:192.0.2.0/24 +all", 65, "does not allow"), ("+all", 0, "every address"),
                ("ip4:192.0.2.1 ipv4:192.0.2.2", 65, "malformed"), ("a a a", 65, "do not resolve"),
                ("include:news.a.example", 65, "more than 10"), ("exists:%{i}.x", 0, "macros"),
                ("include:x.example", 65, "x.example has no"), ("redirect=a.example", 0, "allows"),
                ("ptr:posthouse.example", 0, "allows"), ("Include:a.example -all", 0, "allows"),
            ] {
                names.set("news.a.example", [.txt("v=spf1 " + terms)])
                try self.expect(check, status, text)
            }
            names.set("_dmarc.news.a.example", [.txt("v=DMARC1; p=reject; psd=n")])
            try self.expect(check, 65, "another organization by RFC 9989's tree walk")
            names.set("_dmarc.news.a.example", [])
            names.set("_dmarc.a.example", [.txt("v=DMARC1; p=reject; adkim=s")])
            try self.expect(check + " -o json", 65, "\"check\":\"alignment\",\"level\":\"error\"")
        }
    }
}
