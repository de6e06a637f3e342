// ReportReading+Reading.swift - reads a message: by the fields of a standard, or else by its words.
//
// See       Docs/Internals/History.md#the-reader.

import SMTP

extension ReportReading {
    private static let complainerField = "x-hmxmroriginalrecipient"

    /// - Parameter message: with LF or CRLF. It may end anywhere; only the first
    ///   `Limit.messageBytes` count.
    package init(_ message: some Collection<UInt8>) {
        self.init(ReportParts(Array(message.prefix(Limit.messageBytes))))
    }

    private init(_ parts: ReportParts) {
        // Microsoft's older forms are the message with one field added: bare, or attached.
        let isBare = parts.header[Self.complainerField] != nil
        let returned = isBare ? parts.header : parts.returned ?? FieldGroup()
        let isCopy =
            isBare || !parts.isAnswer && Vocabulary.complaintSubject.place(in: parts.subject) == 0
        self.returnedFields = returned.fields.map { field in
            Field(name: field.name, value: field.value[...].oneLine(limit: field.value.count))
        }
        self.returnedSender =
            parts.feedback?.addresses(in: "original-mail-from").first
            ?? returned.addresses(in: "return-path").first
        // A person's mail program attaches the parts of a report that it forwards.
        let isOwn = !isBare && (parts.isDeclared || !parts.isAnswer)
        let stated = StatusFields.recipients(in: isOwn ? parts.status : [])
        if isOwn, let feedback = parts.feedback {
            self.read(feedback: feedback, returned: returned)
        } else if !stated.isEmpty {
            self.isStandard = true
            self.take(stated, explainedBy: parts)
        } else if isCopy, let address = returned.addresses(in: Self.complainerField).first {
            (self.kind, self.feedbackType) = (.complaint, "abuse")
            self.recipients = [ReportedRecipient(address: address, kind: .complaint)]
        } else {
            self.read(words: parts)
        }
        self.settle(parts)
    }

    /// RFC 5965 §3.
    private mutating func read(feedback: FieldGroup, returned: FieldGroup) {
        (self.kind, self.isStandard) = (.complaint, true)
        self.feedbackType = feedback["feedback-type"].map { value in
            StatusFields.withoutComments(value).oneLine(limit: 64).lowercased()
        }
        var addresses = feedback.addresses(in: "original-rcpt-to", "removal-recipient")
        if addresses.isEmpty { addresses = Self.onlyRecipient(of: returned) }
        self.recipients = addresses.map { ReportedRecipient(address: $0, kind: .complaint) }
    }

    private mutating func take(_ stated: [ReportedRecipient], explainedBy parts: ReportParts) {
        let text = Self.textRecipients(parts)
        let named = text.recipients(kind: .failed)
        let failed = parts.header.addresses(in: "x-failed-recipients")
        let known = failed.isEmpty ? named.filter(\.hasAddress).map(\.address) : failed
        let forwards = Dictionary(
            named.map { (ReportedRecipient.key($0.address), $0.finalAddress) }
        ) { $0 ?? $1 }
        self.kind = Kind.allCases.first { kind in stated.contains { $0.kind == kind } } ?? .failed
        self.recipients = stated.map { recipient in
            var recipient = recipient
            if stated.count == 1, known.count == 1, !recipient.hasAddress {
                let final = recipient.address
                recipient.address = known[0]
                recipient.setFinalAddress(final)
            }
            if recipient.finalAddress == nil {
                recipient.setFinalAddress(forwards[ReportedRecipient.key(recipient.address)] ?? nil)
            }
            guard recipient.kind != .delivered else { return recipient }
            let address = recipient.finalAddress ?? recipient.address
            recipient.explain(by: text.reason(for: address, isOnly: stated.count == 1))
            if stated.count == 1, let whole = recipient.cutReply.flatMap(text.wholeReply) {
                recipient.setDiagnostic(whole)
            }
            return recipient
        }
    }

    private mutating func read(words parts: ReportParts) {
        self.kind = parts.kindByWords
        guard self.kind != .autoReply, self.kind != .notAReport else { return }
        // Damaged MIME leaves the status fields in the text.
        let stated = StatusFields.recipients(in: parts.text).filter(\.hasAddress)
        guard stated.isEmpty else { return self.take(stated, explainedBy: parts) }
        let text = Self.textRecipients(parts)
        self.recipients = text.recipients(kind: self.kind)
        let failed = parts.header.addresses(in: "x-failed-recipients")
        let keys = Set(failed.map(ReportedRecipient.key))
        let listed = self.recipients.filter { recipient in
            [recipient.address, recipient.finalAddress ?? ""].map(ReportedRecipient.key)
                .contains(where: keys.contains)
        }
        if listed.count >= keys.count, !keys.isEmpty {
            self.recipients = listed
        } else if !keys.isEmpty || self.recipients.isEmpty {
            let senders = Set(Self.senders(parts).map(ReportedRecipient.key))
            let guessed = Self.onlyRecipient(of: parts.returned ?? FieldGroup())
                .filter { !senders.contains(ReportedRecipient.key($0)) }
            self.recipients = (keys.isEmpty ? guessed : failed).map { address in
                var recipient = ReportedRecipient(address: address, kind: self.kind)
                recipient.explain(by: text.reason(for: address, isOnly: keys.count <= 1))
                recipient.isCertain = !keys.isEmpty
                return recipient
            }
        }
        if self.recipients.isEmpty {
            self.recipients = [ReportedRecipient(address: "", kind: self.kind)]
            self.recipients[0].explain(by: text.reason(for: "", isOnly: true))
        }
    }

    /// Removes repetitions, and notes what casts doubt on all recipients.
    private mutating func settle(_ parts: ReportParts) {
        let isCertain = parts.isSurelyReport(hasStatus: self.isStandard)
        let subject = parts.returned?["subject"].map { Array($0.prefix(1000)) } ?? []
        let sender = Self.senders(parts).first ?? ""
        var places: [[String]: Int] = [:]
        var recipients: [ReportedRecipient] = []
        for var recipient in self.recipients.prefix(Limit.recipients) {
            recipient.isCertain = recipient.isCertain && isCertain
            (recipient.sender, recipient.subject) = (sender, subject)
            let key = [recipient.address, recipient.finalAddress ?? ""].map(ReportedRecipient.key)
            if recipient.address.isEmpty {
                self.unnamed = self.unnamed ?? recipient
            } else if let place = places[key] {
                // The report may contradict itself.
                let isSame = recipients[place].kind == recipient.kind
                if recipient.kind == self.kind, !isSame { recipients[place] = recipient }
                if !isSame { recipients[place].isCertain = false }
            } else {
                places[key] = recipients.count
                recipients.append(recipient)
            }
        }
        self.recipients = recipients
    }

    private static func textRecipients(_ parts: ReportParts) -> TextRecipients {
        TextRecipients(
            parts.text, senders: Self.senders(parts) + parts.header.addresses(in: "from"))
    }

    /// The sender addresses of the message that is reported on.
    private static func senders(_ parts: ReportParts) -> [String] {
        parts.header.addresses(in: "to")
            + (parts.returned?.addresses(in: "return-path", "from", "sender") ?? [])
    }

    private static func onlyRecipient(of header: FieldGroup) -> [String] {
        let addresses = header.addresses(in: "to")
        return Set(addresses.map(ReportedRecipient.key)).count == 1 ? [addresses[0]] : []
    }
}
