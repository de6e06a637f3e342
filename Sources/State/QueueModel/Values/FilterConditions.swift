// FilterConditions.swift - a filter as a list of conditions: for parsing, matching and storing.
//
// Format    varint count; for each condition, u8 `MailCondition` and its normalized text.

package import Primitives

extension QueueFilter: MailFilter {
    private static let heldReport = "held-report"
    private static let states: [DeliveryState] = [.queued, .leased, .deferred, .held, .scheduled]

    /// The normalized text of a condition. Setting a text that is not valid removes the condition.
    package subscript(condition: MailCondition) -> String? {
        get {
            switch condition {
            case .id: self.id?.text
            case .from: self.from
            case .to: self.to
            case .domain: self.domain
            case .account: self.account
            case .provider: self.provider
            case .older: self.older.map { String($0.inMilliseconds) }
            case .newer: self.newer.map { String($0.inMilliseconds) }
            case .state: self.isHeldReport ? Self.heldReport : self.state.map { "\($0)" }
            case .heldBy: self.heldBy?.text
            case _: self.further[condition]
            }
        }
        set(text) {
            switch condition {
            case .id: self.id = text.flatMap { QueueID(text: $0) }
            case .from: self.from = text
            case .to: self.to = text
            case .domain: self.domain = text
            case .account: self.account = text
            case .provider: self.provider = text
            case .older: self.older = Int64(text ?? "").map { Duration.milliseconds($0) }
            case .newer: self.newer = Int64(text ?? "").map { Duration.milliseconds($0) }
            case .state:
                self.isHeldReport = text == Self.heldReport
                let name = text.map { MailCondition.stateAliases[$0] ?? $0 }
                self.state = self.isHeldReport ? .held : Self.states.first { "\($0)" == name }
            case .heldBy: self.heldBy = text.flatMap { HoldCause(text: $0) }
            case _: self.further[condition] = text.flatMap(condition.normalized)
            }
        }
    }

    /// Sets the conditions that a user has typed.
    ///
    /// - Returns: what is wrong with the first text that is not valid, or nil.
    package mutating func read(_ typed: [(condition: MailCondition, text: String)]) -> String? {
        for (condition, text) in typed {
            var value = condition.normalized(text)
            if condition == .from || condition == .to {
                value = value.flatMap { Self.address($0, isSender: condition == .from) }
            } else if condition == .domain {
                value = value.flatMap { Self.domain($0) }
            }
            self[condition] = value
            if self[condition] == nil { return Self.fault(in: text, as: condition) }
        }
        return nil
    }

    private static func fault(in text: String, as condition: MailCondition) -> String {
        guard text.utf8.count <= MailCondition.textBytesMax else {
            return "\(condition.name) is longer than \(MailCondition.textBytesMax) bytes"
        }
        guard !text.isEmpty else { return "the \(condition.name) is empty" }
        let fault =
            "\(condition.name) takes \(condition.declaration.form), not \(text.debugDescription)"
        return condition == .to ? fault + "; use the domain filter for a domain" : fault
    }

    /// The conditions other than the age, the state and the hold.
    package var selector: MailSelector { self.selector(in: MailSelector.Dialect()) }

    package func selector(in dialect: MailSelector.Dialect) -> MailSelector {
        var selector = MailSelector(dialect)
        for (condition, text) in self.conditions
        where ![.older, .newer, .state, .heldBy].contains(condition) {
            selector.require(condition, anyOf: [text])
        }
        return selector
    }

    func encode(into writer: inout ByteWriter) {
        let conditions = self.conditions
        writer.varint(conditions.count)
        for (condition, text) in conditions {
            writer.u8(condition.rawValue)
            writer.string(text)
        }
    }

    /// Throws for an unknown condition, because the remaining ones would select too much mail.
    init(decoding reader: inout ByteReader) throws(CodecError) {
        self.init()
        for _ in 0..<(try reader.count(atMost: MailCondition.allCases.count)) {
            let condition: MailCondition = try reader.tag("condition")
            self[condition] = try reader.string(atMost: MailCondition.textBytesMax)
            guard self[condition] != nil else { throw .outOfRange("condition") }
        }
    }
}
