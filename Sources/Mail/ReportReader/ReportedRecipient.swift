// ReportedRecipient.swift - what a report says about one recipient, and whether its mailbox is bad.
//
// Rule      the reply in a report is judged as if the next host had given it to us. Whatever else
//           is unclear spares the address.
// See       Docs/Internals/History.md#the-reader.

package import SMTP
import Throttle

package struct ReportedRecipient: Equatable, Sendable {
    /// As the sender wrote it, if the report tells. It has no control characters, but need not be
    /// valid: hosts also name pipes and files.
    package var address: String
    /// The address that the reporting host tried last, if that is another one.
    package var finalAddress: String?
    package var kind: ReportReading.Kind
    package var status: EnhancedCode?
    /// The reason in the report's words: one line without control characters. It may be empty.
    package var diagnostic = ""
    /// The code of an SMTP reply in `diagnostic`.
    package var replyCode: UInt16?
    package var remoteHost: String?
    /// The address, the kind and the reporter are not guessed.
    var isCertain = false
    /// The report's words around the reply, which may tell the command that it answered.
    var context = ""
    /// What the sender chose, and a reply may repeat.
    var sender = ""
    var subject: [UInt8] = []

    /// The class of a failure or a delay, by the built-in rules for replies. Each call applies
    /// them.
    package var replyClass: ReplyClass? { self.judged()?.judgement.replyClass }

    /// Whether `address` surely has no mailbox.
    package var isBadMailbox: Bool { self.isDead && self.replyClass == .badMailbox }

    /// Whether its mailbox or domain is surely gone. Nothing else may count towards suppression.
    package var isDead: Bool {
        guard self.isCertain, self.kind == .failed, self.finalAddress == nil, self.hasAddress,
            self.status != nil || self.replyCode != nil, let (reply, judgement) = self.judged()
        else { return false }
        // Subject 7 is policy (RFC 3463 §3.8).
        return reply.isPermanent && judgement.blamesAddress
            // A reply's enhanced code is the same in all its lines (RFC 2034 §4).
            && (self.cutReply == nil || reply.enhanced.map { $0.detail != 0 } == true)
            && [self.status, reply.enhanced].allSatisfy { code in
                code.map { $0.kind == 5 && $0.subject != 7 } ?? true
            }
    }

    /// The reply in `diagnostic`, if its last line is missing (RFC 5321 §4.2.1).
    var cutReply: TextLine? {
        let text = Array(self.diagnostic.utf8)[...]
        guard let found = Codes(in: text).reply else { return nil }
        let reply = text[found.offset...]
        // Some gateways write each whole reply as 550-'text'.
        guard reply.starts(with: "\(found.code)-".utf8),
            reply.dropFirst(4).first.map({ "'\"".utf8.contains($0) }) != true,
            !reply.string.contains("\(found.code) ")
        else { return nil }
        return reply
    }

    private func judged() -> (reply: Reply, judgement: Judgement)? {
        guard self.kind == .failed || self.kind == .delayed else { return nil }
        let text = Array(self.diagnostic.utf8)[...]
        let quoted = Codes(in: text).reply.flatMap { PastedReply(text[$0.offset...].string) }
        // `Status` stands in only for a missing reply: Sendmail makes 5.1.1 of any 550.
        let isTransient = self.kind == .delayed || self.status?.kind == 4
        let reply = quoted?.reply ?? Reply(isTransient ? 450 : 550, self.status, self.diagnostic)
        let recipient = Recipient(address: self.finalAddress ?? self.address)
        var chosen = SenderText(sender: self.sender, recipients: [recipient])
        if !self.subject.isEmpty { chosen.add(message: "Subject: ".utf8 + self.subject) }
        let stage = PastedReply.stage(in: self.diagnostic + self.context)
        return (reply, Judgement(of: MaskedReply(reply, hiding: chosen), at: stage))
    }

    /// Not a pipe or a file.
    var hasAddress: Bool {
        self.address.contains("@")
            && self.address.utf8.first.map { !"@|/".utf8.contains($0) } == true
            && !self.address.hasPrefix("\"|")
    }

    mutating func setFinalAddress(_ address: String?) {
        self.finalAddress = address.flatMap {
            $0.isEmpty || Self.isSame($0, self.address) ? nil : $0
        }
    }

    mutating func setDiagnostic(_ text: TextLine) {
        self.diagnostic = text.oneLine(limit: ReportReading.Limit.diagnosticBytes)
        let codes = Codes(in: Array(self.diagnostic.utf8)[...])
        self.replyCode = codes.reply?.code
        self.status = self.status ?? codes.enhanced
    }

    /// - Parameter passage: from the text for people.
    mutating func explain(by passage: TextLine) {
        if self.diagnostic.isEmpty {
            self.setDiagnostic(passage)
        } else {
            self.context = passage.oneLine(limit: 2 * ReportReading.Limit.diagnosticBytes)
        }
    }

    /// As a statement about `address`, to which the copy was sent.
    func seen(from address: String) -> Self {
        var result = self
        result.address = address
        result.setFinalAddress(self.finalAddress ?? self.address)
        result.isCertain = self.isCertain && self.isNamed(address)
        return result
    }

    func isNamed(_ address: String) -> Bool {
        Self.isSame(self.address, address)
            || self.finalAddress.map { Self.isSame($0, address) } ?? false
    }

    static func isSame(_ one: String, _ other: String) -> Bool { Self.key(one) == Self.key(other) }

    /// Hosts change the case of an address, its quotes, and the form of its domain.
    static func key(_ address: String) -> String {
        (Path.address(address)?.address ?? address).lowercased()
    }
}
