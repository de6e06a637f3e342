// PostfixService.swift - one line of master.cf.
//
// Standard  master(5).

struct PostfixService {
    /// Stands in for a missing master.cf.
    private static let usual = [
        "smtp inet n - y - - smtpd", "smtp unix - - y - - smtp", "relay unix - - y - - smtp",
        "lmtp unix - - y - - lmtp", "error unix - - y - - error", "retry unix - - y - - error",
        "discard unix - - y - - discard", "local unix - n n - - local",
        "virtual unix - n n - - virtual",
    ]
    private static let ports = [
        "smtp": 25, "submission": 587, "submissions": 465, "smtps": 465, "ssmtp": 465, "lmtp": 24,
    ]

    let line: PostfixLine
    let type: String
    let command: String
    let parameters: PostfixParameters
    /// Its root is the queue directory.
    let isChrooted: Bool

    var name: String { self.line.subject }

    static func all(_ files: PostfixFiles, _ main: PostfixParameters) -> [PostfixService] {
        let file = PostfixLine(file: files.directory + "/master.cf", number: 0, text: "master.cf")
        let lines = files.lines(namedBy: file, loss: .moreOpen) ?? [file.with(Self.usual[0][...])]
        let written = lines.compactMap { PostfixService($0, files, main) }
        // A partial file may list only the listeners. A whole one has the queue manager.
        if written.contains(where: { $0.name == "qmgr" }) { return written }
        return Self.usual.dropFirst().compactMap { PostfixService(file.with($0[...]), files, main) }
            + written
    }

    private init?(_ written: PostfixLine, _ files: PostfixFiles, _ main: PostfixParameters) {
        let fields = written.split(at: \.isWhitespace)
        guard fields.count >= 8 else {
            files.notes.add(.unknown, written, "a service needs eight fields")
            return nil
        }
        var line = written
        line.subject = fields[0].text
        var options: [PostfixLine] = []
        var rest = fields.dropFirst(8)
        while let field = rest.popFirst(), !field.text.hasPrefix("argv=") {
            guard field.text.hasPrefix("-o") else { continue }
            let option = field.text == "-o" ? rest.popFirst() : field.with(field.text.dropFirst(2))
            if let option { options.append(option.unbraced) }
        }
        (self.line, self.type, self.command) = (line, fields[1].text, fields[7].text)
        // A parameter that is read counts as imported, so it is read only if it decides.
        let isDefaultYes = fields[4].text == "-" && main["compatibility_level"].text == "0"
        self.isChrooted = fields[4].text == "y" || isDefaultYes
        self.parameters = PostfixParameters(options, files, over: main)
    }

    /// Splits "host:587", "[host]:submission" or "[ipv6:2001:db8::1]". Nil: the port is unknown.
    static func endpoint(_ text: String, port: Int) -> (host: String, port: Int)? {
        let end: Character = text.hasPrefix("[") ? "]" : ":"
        let host = text.prefix { $0 != end }
        let name = String(text[host.endIndex...].trimmingPrefix("]").trimmingPrefix(":"))
        guard let port = name.isEmpty ? port : Int(name) ?? Self.ports[name],
            (1...65_535).contains(port)
        else { return nil }
        return (String(host.lowercased().trimmingPrefix("[").trimmingPrefix("ipv6:")), port)
    }
}
