import SMTP
import Settings
import Throttle

/// `more` begins on line 6.
func settings(_ more: String = "") throws -> Settings {
    let head = "[node]\nname = \"a\"\nhostname = \"relay.example.com\"\n[[listener]]\n"
    return try SettingsParser.parse(head + "address = \"127.0.0.1:2525\"\n" + more, path: "f")
}

extension ProviderDirectory {
    /// - Parameter line: a reply with its code. The rules also find an enhanced code in the text.
    func judge(_ line: String, at stage: ReplyStage = .unknown, provider: String = "") -> Judgement
    {
        let reply = Reply(UInt16(line.prefix(3)) ?? 0, nil, String(line.dropFirst(4)))
        return self.judge(reply, at: stage, provider: provider)
    }

    func name(_ domain: String, _ hosts: (UInt16, String)...) -> String {
        self.provider(domain: domain, exchangers: hosts.map { (preference: $0, host: $1) }).name
    }
}

extension Judgement {
    var summary: String {
        "\(self.replyClass.label) \(self.scope.label) \(self.action)\(self.alerts ? " !" : "")"
    }
}

extension ProviderDirectory {
    /// Judges a refusal as Delivery does, with what the sender of its transaction chose.
    ///
    /// - Parameter header: of the message; nil: the reply answers RCPT.
    func judge(
        _ line: String, from sender: String = "ann@shop.example", to recipient: String,
        orcpt: String? = nil, envid: String? = nil, header: String? = nil
    ) -> Judgement {
        var chosen = SenderText(
            sender: sender, envid: envid, recipients: [Recipient(address: recipient, orcpt: orcpt)])
        chosen.ownNames = ["192.0.2.1", "relay.example"]
        chosen.keepDomainsToMask()
        if let header { chosen.add(message: header.utf8) }
        let reply = Reply(UInt16(line.prefix(3)) ?? 0, nil, String(line.dropFirst(4)))
        return self.judge(
            MaskedReply(reply, hiding: chosen), at: header == nil ? .recipient : .data,
            provider: "",
            role: .exchanger)
    }
}

extension Judgement {
    /// Whether other mail or the operator would notice it.
    var steers: Bool {
        switch self.action {
        case .nothing, .defer: self.alerts
        case .slower, .fewerConnections, .fewerMessages, .pause: true
        }
    }

    var suppresses: Bool { self.replyClass == .badMailbox && self.scope == .recipient }
}
