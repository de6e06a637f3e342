// ReportPlan.swift - decides what a report with a valid token does.
//
// Takes     the reading, and the copy that the token stands for.
// Never     a recipient or an account from the report's text, which anybody can write.
// See       ReportService (the driver); Docs/Guides/Bounces.md.

import Primitives
import QueueModel
import ReportReader
import SMTP

struct ReportPlan: Equatable {
    /// Commit it BEFORE the report is passed on.
    var event: LateEvent?
    var isPassedOn = false
    /// The sender gets our own report instead, which names neither the target nor its host.
    var isReplaced = false
    /// Why a person should read it.
    var doubt: ReportForReview.Cause?

    /// - Parameters:
    ///   - isAtReturnPath: it has not come to the address for complaints.
    ///   - wantsMail: the account has not declined bounces.
    init(_ reading: ReportReading, about copy: SentCopy, isAtReturnPath: Bool, wantsMail: Bool) {
        if reading.isComplaint {
            self.event = LateEvent(.complained, of: copy)
            self.event?.reason = reading.feedbackType ?? ""
            // The report can only choose which of this reader's mail is stopped.
            if copy.message.author == nil {
                self.event?.returned = reading.returnedHeader(
                    withLists: copy.message.recipients == 0)
            }
            if copy.address.isEmpty { self.doubt = .unknownMessage }
            return
        }
        if let said = reading.about(copy.address), said.kind == .failed {
            self.event = LateEvent(.bounced, of: copy)
            self.event?.verdict = Verdict(bounce: said)
            let hasCause = said.status != nil || said.replyClass ?? .unknown != .unknown
            if !said.isBadMailbox, !hasCause || said.replyClass == .badMailbox {
                self.doubt = .unclear
            }
        } else if reading.kind == .notAReport {
            self.doubt = .notAReport
        } else if !isAtReturnPath {
            self.doubt = .unclear
        }
        // No account may learn where the operator's rules have sent its mail. A customer reads the
        // event instead. The events of an own account may have no roles, only the ORCPT.
        let isHidden =
            copy.account.isCustomer && copy.message.roles[copy.recipient] != .given
        guard isAtReturnPath, wantsMail, !isHidden else { return }
        let isOwn = !copy.account.isCustomer && !copy.account.name.isEmpty
        self.isReplaced = copy.message.isIncoming || isOwn && !copy.original.isEmpty
        // Other mail, such as an automatic reply, would reveal where a message was forwarded.
        if self.isReplaced, self.event == nil { return }
        self.isPassedOn = !copy.sender.isEmpty
        if !self.isPassedOn { self.doubt = .unknownMessage }
    }
}

extension Verdict {
    /// RFC 1035 §2.3.4.
    private static let hostBytesMax = 255

    fileprivate init(bounce said: ReportedRecipient) {
        // Many reports quote no reply. One that has given up on temporary errors has a 4.x.x.
        let isTemporary = said.status?.description.first == "4"
        let code = said.replyCode ?? (isTemporary ? 450 : 550)
        let host = said.remoteHost.flatMap { $0.utf8.count <= Self.hostBytesMax ? $0 : nil }
        var text = said.diagnostic[...]
        for part in ["\(code)", said.status?.description ?? ""] {
            if text.hasPrefix("\(part) ") || text.hasPrefix("\(part)-") {
                text = text.dropFirst(part.count + 1)
            }
        }
        self.init(.failed, Reply(code, said.status, String(text)), remoteHost: host)
        // Applications stop mail on this class, so it is given only where the reading is sure.
        let isDoubted = said.replyClass == .badMailbox && !said.isBadMailbox
        let found: ReplyClass? = said.isBadMailbox ? .badMailbox : isDoubted ? nil : said.replyClass
        self.facts[number: .replyClass] = UInt64((found ?? .unknown).rawValue)
        let isSpared = (found == .inactiveMailbox || found == .badDomain) && !said.isDead
        self.facts[number: .scope] = UInt64((isSpared ? ReplyScope.message : .recipient).rawValue)
    }
}

extension ReportReading {
    /// - Parameter withLists: false if the history knows them. A list to which the message was sent
    ///   may have added its own fields since.
    fileprivate func returnedHeader(withLists: Bool) -> ReturnedHeader {
        var scanner = HeaderScanner()
        var recorded = RecordedFields()
        recorded.begin(keepingSubject: false)
        for field in self.returnedFields {
            Array("\(field.name): \(field.value)\r\n".utf8).withUnsafeBytes {
                scanner.scan($0)
                recorded.scan($0)
            }
        }
        var facts = Facts<MessageFact>()
        recorded.put(into: &facts, sender: "")
        return ReturnedHeader(
            author: facts[text: .author], lists: withLists ? scanner.lists : ListFields())
    }

    /// The same if the report comes again, also with other `Received` fields.
    func digest(of content: [UInt8]) -> UInt64 {
        var hash = StableHash()
        hash.add(self.kind.rawValue)
        for recipient in self.recipients {
            hash.add(recipient.address)
            hash.add(recipient.finalAddress ?? "")
            hash.add(recipient.status?.description ?? "")
        }
        if self.recipients.isEmpty { hash.add(Self.digest(ofBodyIn: content)) }
        return hash.value
    }

    static func digest(ofBodyIn content: [UInt8]) -> UInt64 {
        let start = content.firstRange(of: "\r\n\r\n".utf8)?.upperBound ?? 0
        var hash = StableHash()
        content[start...].withUnsafeBytes { hash.add($0) }
        return hash.value
    }
}
