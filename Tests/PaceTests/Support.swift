import Pace
import SMTP
import Settings

/// `more` begins on line 6.
func settings(_ more: String = "") throws -> Settings {
    let head = "[node]\nname = \"a\"\nhostname = \"relay.example.com\"\n[[listener]]\n"
    return try SettingsParser.parse(head + "address = \"127.0.0.1:2525\"\n" + more, path: "f")
}

extension SiteBook {
    /// - Parameter line: a reply with its code. The rules also find an enhanced code in the text.
    func judge(_ line: String, at stage: ReplyStage = .unknown, site: String = "") -> Judgement {
        let reply = Reply(UInt16(line.prefix(3)) ?? 0, nil, String(line.dropFirst(4)))
        return self.judge(reply, at: stage, site: site)
    }

    func name(_ domain: String, _ hosts: (UInt16, String)...) -> String {
        self.site(domain: domain, exchangers: hosts.map { (preference: $0, host: $1) }).name
    }
}

extension Judgement {
    var summary: String {
        "\(self.replyClass.label) \(self.scope.label) \(self.action)\(self.alerts ? " !" : "")"
    }
}
