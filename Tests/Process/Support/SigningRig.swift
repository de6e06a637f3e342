// SigningRig.swift - keys, their DNS records, a next host, and verifiers that are not ours.

import Foundation
import TestSupport

final class SigningRig {
    let folder: Folder
    let names: NameServer
    let sink: Sink
    private var published = ""

    init() throws {
        (self.folder, self.names, self.sink) = (try Folder(), try NameServer([:]), try Sink())
        try self.folder.write("posthouse.toml", self.settings().text(folder: self.folder.path))
    }

    var keys: String { self.folder.path + "/keys" }
    var table: String { "\n[dkim]\nkeys = \"\(self.keys)/{domain}/{selector}.pem\"\n" }

    /// - Parameter more: further keys of `[dkim]`.
    func settings(_ more: String = "") -> RelaySettings {
        RelaySettings(sinkPort: self.sink.port, dnsPort: self.names.port, extra: self.table + more)
    }

    func command(_ words: String) throws -> ChildProcess.State {
        let config = ["--config", self.folder.path + "/posthouse.toml"]
        return try run(Relay.binary(), words.components(separatedBy: " ") + config)
    }

    /// Returns the records of the new keys.
    func make(_ domain: String = "client.example", _ selector: String = "s1") throws -> String {
        let ended = try self.command("dkim new \(domain) --selector \(selector)")
        guard ended.status == 0 else { throw Failure(ended.errorText) }
        return ended.outputText
    }

    func publish(_ records: String) {
        self.published += records
        for line in records.split(separator: "\n") {
            let parts = line.components(separatedBy: "\"")
            let text = stride(from: 1, to: parts.count, by: 2).map { parts[$0] }.joined()
            self.names.set(String(line.prefix { $0 != " " }.dropLast()), [.txt(text)])
        }
    }

    /// Sends one message and waits until the next host has it.
    func pass(_ message: String = MailClient.message("m"), by relay: Relay) throws -> Arrival {
        let count = self.sink.accepted.count
        let reply = try MailClient(port: relay.port).send(message)
        guard reply.code == 250 else { throw Failure("\(reply)") }
        return try self.sink.wait(for: count + 1, seconds: 60)[count]
    }

    /// What the verifiers object to, a line each.
    func objections(to messages: [String]) throws -> [String] {
        try need("opendkim", package: "opendkim")
        let files = try ([self.published] + messages).enumerated().map {
            try self.folder.write("\($0.offset)", $0.element)
        }
        let ended = try run(Repository.path("Tests/EndToEnd/kit/dkim-verify"), files, seconds: 120)
        guard ended.status == 0 || !ended.outputText.isEmpty else { throw Failure(ended.errorText) }
        return ended.outputText.split(separator: "\n").map(String.init)
    }
}

extension Arrival {
    /// `domain/selector` of each signature that the relay has added.
    var signers: [String] {
        self.content.components(separatedBy: "Received:")[0]
            .matches(of: /d=([^;\s]+);\s+s=([^;]+);/).map { "\($0.1)/\($0.2)" }
    }
}
