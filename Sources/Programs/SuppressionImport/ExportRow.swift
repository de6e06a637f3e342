// ExportRow.swift - one row of a provider's export, and whether it belongs on the list.
//
// Takes     the row's values, by what their titles mean.
// Gives     a Verdict. A row that says nothing of its state is suppressed: most exports hold only
//           such rows.
// Never     suppresses a row whose state it does not understand.
// See       Docs/Guides/MoveSuppressions.md, which lists the exports.

import Primitives
import SMTP

/// What a column of a table, or a member of a JSON object, means.
enum ExportField: Equatable {
    /// If a row has several addresses, the one with the lowest rank is taken.
    case address(rank: Int)
    case reason(rank: Int)
    case time(rank: Int)
    case status
    /// Has a value only if the address gets no more mail. The value may be the time.
    case stopped(String)
    /// Lists the causes for which the address gets no more mail, as Klaviyo does.
    case causes
    /// False if the address gets no more mail.
    case active
    /// False if the person has unsubscribed.
    case subscribed
    /// Only lists of subscribers have it.
    case subscription
    /// Only Mailchimp's CSV has it. There, any status or flag is a field of the sender's own.
    case mailchimpID
    /// The kind of row: a reason, which may also say that the address still gets mail.
    case type
    /// As `suppress export` writes them.
    case list, cause, expires, automatic, fromHash
    /// Describes the person or the refusal, and decides nothing.
    case other

    /// Case, spaces and punctuation do not matter.
    init?(title: some StringProtocol) {
        guard let field = Self.byTitle[Self.normalized(title)] else { return nil }
        self = field
    }

    /// Between the reasons proper and the details.
    static let typeRank = 11

    var addressRank: Int? { if case .address(let rank) = self { rank } else { nil } }

    static func normalized(_ text: some StringProtocol) -> String {
        let kept = text.utf8.filter { !" _-\"\t".utf8.contains($0) }
        return String(decoding: kept, as: UTF8.self).lowercased()
    }

    private static let byTitle: [String: ExportField] = {
        var fields: [String: ExportField] = [
            // Mailchimp's "Address" is the postal one.
            "email": .address(rank: 0), "emailaddress": .address(rank: 0),
            "recipientemail": .address(rank: 0), "toemail": .address(rank: 0),
            "recipient": .address(rank: 1), "address": .address(rank: 1),
            "status": .status, "state": .status, "event": .status, "memberstatus": .status,
            "subscriptionstatus": .status, "emailmarketingstatus": .status,
            "subscribertype": .status, "emaildisabled": .stopped("unsubscribed"),
            "unsubtime": .stopped("unsubscribed"), "unsubscribedat": .stopped("unsubscribed"),
            "unsubscribed": .stopped("unsubscribed"), "optedout": .stopped("unsubscribed"),
            "cleantime": .stopped("cleaned"), "inactive": .stopped(""),
            "bounced": .stopped("bounced"), "emailsuppressions": .causes,
            "emailmarketingconsent": .status,
            "suppressed": .stopped(""), "suppresssending": .stopped(""),
            "active": .active, "isactive": .active, "subscribed": .subscribed,
            "subscribedtoemails": .subscribed,
            "memberrating": .subscription, "optintime": .subscription, "leid": .mailchimpID,
            "type": .type, "bouncetype": .type, "list": .list, "cause": .cause,
            "expires": .expires, "automatic": .automatic, "fromhash": .fromHash,
        ]
        let others = [
            "name", "firstname", "lastname", "fullname", "id", "ip", "code", "count", "groupid",
            "company", "phone", "city", "country", "language", "subject", "note", "notes", "why",
            "comment",
        ]
        for title in others { fields[title] = .other }
        let reasons = [
            "suppressionreason", "reason", "error", "unsubreasonother", "unsubreason",
            "unsubscribereason", "details", "detail", "description", "groupname",
        ]
        let times = [
            "suppressedat", "bouncedat", "lastupdatetime", "changedat", "lastchanged", "createdat",
            "created", "since", "timestamp", "date", "time", "emailsuppressionstimestamp",
        ]
        for (rank, title) in reasons.enumerated() { fields[title] = .reason(rank: 2 * rank) }
        for (rank, title) in times.enumerated() { fields[title] = .time(rank: rank) }
        return fields
    }()
}

struct ExportRow {
    enum Verdict: Equatable {
        case suppress
        /// The provider still sends to this address.
        case active
        case unclear(_ why: String)
    }

    /// Where it begins; counts from 1.
    let line: Int
    /// As the export has them: a cell may hold no address, or several.
    var addressCells: [TitledCell] = []
    /// The other cells that may hold an address.
    var otherCells: [TitledCell] = []
    /// Why the row cannot be read at all.
    var fault: String?
    /// The cells whose meaning is not known.
    private(set) var unknownCells: [(title: String, value: String)] = []
    /// The titles of `ColumnRules` that the row has.
    private(set) var ruledTitles: [String] = []
    /// The conditions that it meets, each as `TITLE=VALUE`.
    private(set) var metConditions: [String] = []
    /// Nil without such a column.
    private(set) var list: String?
    private(set) var expires = ""
    private(set) var fromHash = ""
    private(set) var isAutomatic = false

    private var statedCause: SuppressionCause?
    private var impliedCause: SuppressionCause?
    /// A status says that mail has bounced; another column may say that this will pass.
    private var hasBounced = false, isPassing = false
    /// A bounce, a complaint or the operator's condition asks to stop all mail.
    private var stopsAllMail = false
    private var isByRecipient = false
    private var scope = UnsubscribeScope.bulk
    private var detail = (rank: Int.max, text: "")
    private var date = (rank: Int.max, text: "")
    private var label = ""
    /// What a status or a flag says outright.
    private var isStopped = false, isActive = false
    /// What the presence of a date or of a column suggests, where nothing says it outright.
    private var seemsStopped = false, seemsActive = false
    private var isOfMailchimp = false
    private var unknown: String?
    /// The unknown value is in a column such as "Bounced", so it outweighs an active status.
    private var mayBeStopped = false

    init(line: Int, addressCells: [TitledCell] = [], fault: String? = nil) {
        (self.line, self.addressCells, self.fault) = (line, addressCells, fault)
    }

    var time: String { self.date.text }

    var reason: String {
        [self.label, self.detail.text].filter { !$0.isEmpty }.joined(separator: ": ")
    }

    var cause: SuppressionCause? {
        // Postmark calls an unsubscribe a manual suppression whose origin is the recipient.
        if self.impliedCause == .manual, self.isByRecipient { return .unsubscribe }
        return self.statedCause ?? self.impliedCause
    }

    /// Nil unless the person has only unsubscribed, and the row does not say from which list. In
    /// our own export, an empty list means all mail.
    var unsubscribeScope: UnsubscribeScope? {
        guard self.cause == .unsubscribe, !self.stopsAllMail, !self.isOwn, self.list ?? "" == ""
        else { return nil }
        return self.scope
    }

    /// It is an entry of one of our lists.
    var isOwn: Bool { self.statedCause != nil && self.list != nil }

    /// A known column says outright that the address gets no more mail.
    var isDecided: Bool { self.isOwn || self.isStopped || self.seemsStopped }

    var verdict: Verdict {
        if self.isOwn, !self.isActive, !self.seemsActive { return .suppress }
        if self.isStopped || self.hasBounced && !self.isPassing {
            guard self.isOfMailchimp, !self.seemsStopped else { return .suppress }
            return .unclear("the row is inactive, yet has neither unsubscribed nor bounced")
        }
        if self.isActive, !self.mayBeStopped || self.seemsStopped {
            // The status may be the sender's own field, or the person may have subscribed again.
            guard self.seemsStopped else { return .active }
            return .unclear("the row is active, yet has unsubscribed or bounced")
        }
        if self.seemsStopped { return .suppress }
        if let unknown { return .unclear("the state \"\(unknown)\" is not known") }
        return self.seemsActive || self.isPassing ? .active : .suppress
    }

    static func isStatus(_ text: String) -> Bool {
        let word = ExportField.normalized(text)
        return Self.stoppedWords.contains(word) || Self.activeWords.contains(word)
    }

    /// Whether the value of a column of types gives a cause, or says that a failure passes.
    static func isType(_ text: String) -> Bool {
        let word = ExportField.normalized(text)
        return Self.causes[word] != nil || Self.passingWords.contains(word)
    }

    /// Whether the value is empty or a no.
    static func isNothing(_ text: String) -> Bool {
        text.isEmpty || text == "[]" || Self.flags[text] == false
    }

    static func isFlag(_ text: String) -> Bool { Self.flags[text] != nil }

    /// - Parameter value: trimmed.
    mutating func take(
        _ value: String, titled title: String, as field: ExportField?, by rules: ColumnRules
    ) {
        if let (name, stopping) = rules.rule(for: title) {
            self.ruledTitles.append(name)
            guard !stopping.isEmpty else { return }
            self.decide(by: name, ColumnRules.kind(of: value), stopping)
            switch field {
            case .status?: self.imply(value)
            case .stopped?, .causes?, .active?, .subscribed?, nil: break
            case let field?: self.set(field, to: value)
            }
            return
        }
        if field == nil || field == .type { self.unknownCells.append((title, value)) }
        if field == nil, title.lowercased() == "origin" {
            self.isByRecipient = value.lowercased() == "recipient"
        }
        let earlier = self.unknown
        if let field { self.set(field, to: value) }
        if self.unknown != earlier, ColumnRules.isAboutStopping(ExportField.normalized(title)) {
            self.mayBeStopped = true
        }
    }

    /// The export as a whole is a list of unsubscribes.
    mutating func markAsUnsubscribe(_ scope: UnsubscribeScope) {
        self.imply("unsubscribed")
        self.scope = scope
    }

    /// Call after the last cell. A column that the row lacks counts as empty.
    mutating func finish(by rules: ColumnRules) {
        for (name, stopping) in rules.stopping
        where !stopping.isEmpty && !self.ruledTitles.contains(name) {
            self.decide(by: name, "", stopping)
        }
    }

    private mutating func decide(by title: String, _ kind: String, _ stopping: Set<String>) {
        if stopping.contains(kind) {
            self.metConditions.append("\(title)=\(kind)")
            (self.isStopped, self.seemsStopped) = (true, true)
            if Self.causes[ExportField.normalized(kind)] != nil {
                self.imply(kind)
            } else if ColumnRules.isAboutConsent(title) {
                self.imply("unsubscribed")
            } else {
                self.stopsAllMail = true
            }
        } else {
            (self.seemsActive, self.isPassing) = (true, true)
        }
    }

    private mutating func imply(_ value: String) {
        guard value.utf8.count <= ColumnRules.wordBytesMax else { return }
        let word = ExportField.normalized(value)
        if Self.passingWords.contains(word) { self.isPassing = true }
        guard let cause = Self.causes[word] else { return }
        if cause == .bounce || cause == .complaint { self.stopsAllMail = true }
        // The global opt-outs of Mailchimp Transactional and SparkPost.
        if word == "unsub" || word == "nontransactional" { self.scope = .unmarked }
        // A reader's wish weighs more than a bounce, which support staff may lift.
        if self.impliedCause == nil || self.impliedCause == .bounce { self.impliedCause = cause }
    }

    private mutating func set(_ field: ExportField, to value: String) {
        switch field {
        case .address, .other: break
        case .list: self.list = value
        case .expires: self.expires = value
        case .fromHash: self.fromHash = value
        case .automatic: self.isAutomatic = Self.flags[value.lowercased()] == true
        case .cause:
            let label = value.lowercased()
            self.statedCause = SuppressionCause.allCases.first { $0.label == label }
            if self.statedCause == nil { self.set(.type, to: value) }
        case .type: self.set(.reason(rank: ExportField.typeRank), to: value)
        case .reason(let rank):
            guard !value.isEmpty else { break }
            if rank < self.detail.rank { self.detail = (rank, value) }
            self.imply(value)
        case .time(let rank):
            if !value.isEmpty, rank < self.date.rank { self.date = (rank, value) }
        case .status: self.setStatus(value)
        case .stopped(let label): self.setStopped(value, label)
        case .causes:
            self.seemsActive = true
            for word in value.split(whereSeparator: { "[]\"',;".contains($0) }) {
                self.setStatus(SavedText.trimmed(word))
            }
        case .active, .subscribed:
            guard let flag = Self.flags[value.lowercased()] else { return self.doubt(value) }
            if flag { self.isActive = true } else { self.isStopped = true }
            if !flag, field == .subscribed { self.imply("unsubscribed") }
        case .subscription: self.seemsActive = true
        case .mailchimpID: (self.seemsActive, self.isOfMailchimp) = (true, true)
        }
    }

    private mutating func setStatus(_ value: String) {
        let word = ExportField.normalized(value)
        self.imply(Self.isReplyCode(word) ? "bounce" : value)
        if word == "bounce" || word == "bounced" {
            (self.hasBounced, self.label) = (true, value)
        } else if Self.stoppedWords.contains(word) {
            (self.isStopped, self.label) = (true, value)
        } else if Self.activeWords.contains(word) {
            self.isActive = true
        } else if !word.isEmpty, !Self.isReplyCode(word) {
            self.doubt(value)
        }
    }

    private mutating func setStopped(_ value: String, _ label: String) {
        switch Self.flags[value.lowercased()] {
        case true?: self.isStopped = true
        case false?:
            self.seemsActive = true
            return
        case nil where value.isEmpty || ExportTime.isZero(value):
            self.seemsActive = true
            return
        case nil where value.contains(where: \.isNumber):
            (self.seemsStopped, self.date) = (true, (-1, value))
        case nil: return self.doubt(value)
        }
        if self.label.isEmpty { self.label = label }
        self.imply(label)
    }

    private mutating func doubt(_ value: String) { self.unknown = value }

    /// SendGrid's `status` is the code of the refusal: `550` or `5.1.1`.
    private static func isReplyCode(_ word: String) -> Bool {
        word.utf8.count >= 3 && (word.hasPrefix("4") || word.hasPrefix("5"))
            && word.utf8.allSatisfy { "0123456789.".utf8.contains($0) }
    }

    private static let flags = [
        "true": true, "yes": true, "y": true, "1": true, "false": false, "no": false, "n": false,
        "0": false, "null": false, "t": true, "f": false, "\\n": false,
    ]
    private static let causes: [String: SuppressionCause] = [
        "unsubscribed": .unsubscribe, "unsubscribe": .unsubscribe, "unsub": .unsubscribe,
        "optedout": .unsubscribe, "cleaned": .bounce, "bounce": .bounce, "bounced": .bounce,
        "hard": .bounce, "permanent": .bounce, "hardbounce": .bounce, "hardbounced": .bounce,
        "invalid": .bounce, "complaint": .complaint, "complained": .complaint, "spam": .complaint,
        "spamcomplaint": .complaint, "spamreport": .complaint, "manualsuppression": .manual,
        "nontransactional": .unsubscribe, "usersuppressed": .unsubscribe, "invalidemail": .bounce,
    ]
    private static let stoppedWords = Set(Self.causes.keys).union([
        "inactive", "suppressed", "blocked", "blocklisted", "blacklisted",
    ])
    /// Failures that do not stop a provider from sending again.
    private static let passingWords: Set = [
        "soft", "softbounce", "softbounced", "temporary", "transient", "autoresponder", "deferred",
    ]
    private static let activeWords = Self.passingWords.union([
        "subscribed", "active", "reactivated", "pending", "transactional", "nonsubscribed",
        "archived", "accepted", "processed", "sent", "delivered", "open", "opened", "click",
        "clicked", "enabled", "regular", "premium", "neversubscribed",
    ])
}
