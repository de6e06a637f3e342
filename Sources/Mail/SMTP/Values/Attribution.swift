// Attribution.swift - distinguishes a remote host's replies from locally generated ones.
//
// Standard  RFC 3464 §2.3.5, §2.3.6: a Diagnostic-Code of type `smtp` is what the Remote-MTA said;
//           RFC 3463 §3.2 (x.1.0: something about the address).

extension Verdict {
    /// A remote reply sets `remoteHost`. A local one names the host in its text instead.
    package init(_ kind: Kind, _ reply: Reply, by speaker: Speaker, at host: String) {
        switch speaker {
        case .host: self.init(kind, reply, remoteHost: host)
        case .us: self.init(kind, reply.about(host))
        }
    }

    /// The verdict with a `quoted` reply split into `remoteHost` and the original reply.
    package var attributed: Verdict {
        guard self.remoteHost == nil, let (host, words) = self.reply.quotation else { return self }
        return Verdict(self.kind, words, remoteHost: host)
    }
}

extension Reply {
    private static let opening = "host "
    private static let joint = " said: "

    /// Prefixes a locally generated reply with the host's name.
    package func about(_ host: String) -> Reply {
        var reply = self
        reply.lines[0] = "\(host): \(reply.lines[0])"
        return reply
    }

    /// Embeds the host's name in its reply, for places without a host field, such as the reason why
    /// a destination is suspended.
    package func quoted(from host: String) -> Reply {
        var reply = self
        reply.lines[0] = Self.opening + host + Self.joint + reply.lines[0]
        return reply
    }

    /// A remote refusal of a recipient, prepared for our client. It always has an enhanced code
    /// (RFC 2034 §4) and is cut to a few lines.
    package var passedOn: Reply {
        let lines = Array(self.lines.prefix(Self.passedLinesMax))
        return Reply(self.code, self.enhanced ?? EnhancedCode(UInt8(self.code / 100), 1, 0), lines)
    }

    package static let passedLinesMax = 4

    /// The inverse of `quoted`; nil if the reply is not a quotation.
    var quotation: (host: String, words: Reply)? {
        let line = self.lines[0]
        guard line.hasPrefix(Self.opening) else { return nil }
        let rest = line.dropFirst(Self.opening.count)
        guard let end = rest.firstIndex(of: " "), rest[end...].hasPrefix(Self.joint) else {
            return nil
        }
        var words = self
        words.lines[0] = String(rest[end...].dropFirst(Self.joint.count))
        return (String(rest[..<end]), words)
    }
}
