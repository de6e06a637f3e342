// Charge.swift - pauses or diverts the mail that a provider refuses, and tests for recovery.
//
// When a provider keeps refusing some mail, further attempts harm our reputation, but unrelated
// mail should continue. A charge records which mail is affected. It has a set of attributes, such
// as a provider, a source address and a client, and covers the mail that has all of them. Depending
// on the charge's rule, covered mail waits or prefers another address. Judge.swift finds the
// attributes, and Thresholds.swift has the rules.
//
// After a pause, one covered message is sent as a probe. If the provider accepts the probe, the
// charge ends. If the provider refuses the probe for the same cause, the pause doubles, up to the
// rule's limit. A charge that no probe confirms ends an hour after its pause.
//
// For example, a provider blocks one client's mail from 192.0.2.3. The probe after 15 seconds is
// refused, so the next probe leaves 30 seconds later. The provider accepts that probe, and the
// charge ends.
//
// Format    a `ThrottleRecord` of the provider `Charge.provider`, whose state `apply` stores
//           without reading it. The state has the rule, the attributes, the providers, four times
//           and the strikes. A reader ignores further bytes, and ignores a charge that it cannot
//           decode.
// Since     `FeatureLevel.charges`.

package import Primitives
package import QueueModel
package import SMTP
import Tables

package struct Charge: Equatable, Sendable {
    private typealias Limit = Threshold.Limit
    /// Earlier refused probes count up to this number, so that doubling the pause cannot overflow.
    private static let doublingsMax: UInt8 = 15

    /// No provider or destination can have this name.
    package static let provider = "(charges)"
    private static let providersMax = 4

    package let key: ThrottleKey
    package let rule: ChargeRule
    package let attributes: Attributes
    /// The providers that have refused the mail. Only they can show that the cause has ended.
    package let providers: [String]
    /// The reply that has caused the charge, or the operator's note.
    package var reason: Reply?
    package let since: QueueTime
    /// The next probe may begin at this time. Zero means that the charge has ended.
    package private(set) var until: QueueTime
    package private(set) var refusedAt: QueueTime
    /// If two nodes change the charge concurrently, the change with the later time is kept.
    package private(set) var changedAt: QueueTime
    package var strikes: UInt8 = 0
    /// The `ThrottleRecord.version` that this value is meant to replace.
    package var version: UInt64 = 0

    /// - Parameter pause: replaces the rule's first pause.
    package init(_ finding: Finding, reason: Reply?, pause: Duration? = nil, at now: QueueTime) {
        var hash = StableHash()
        for (attribute, value) in finding.attributes.pairs {
            hash.add(UInt64(attribute.rawValue) << 32 | UInt64(value.utf8.count))
            hash.add(value)
        }
        // An erasure cannot change a key, so `ChargeBook.hasRoom` refuses a sender's address.
        let name = "\(finding.rule.rawValue)-\(String(hash.value, radix: 36))"
        self.key = ThrottleKey(provider: Self.provider, source: name)
        self.rule = finding.rule
        self.attributes = finding.attributes
        self.providers = Array(finding.providers.prefix(Self.providersMax))
        self.reason = reason.map { Self.kept($0, for: finding.rule) }
        self.since = now
        self.until = now + (pause ?? finding.rule.threshold.pause)
        self.refusedAt = now
        self.changedAt = now
    }

    /// Returns the same charge for another name of its source address.
    package func moved(to source: String, at now: QueueTime) -> Charge {
        var finding = Finding(self.rule, self.attributes, providers: self.providers)
        finding.attributes[.source] = source
        var moved = Charge(finding, reason: self.reason, at: self.since)
        (moved.until, moved.refusedAt, moved.strikes) = (self.until, self.refusedAt, self.strikes)
        moved.touch(now)
        return moved
    }

    private var lapsesAt: QueueTime { self.until + self.rule.threshold.lapse }

    package func isInForce(at now: QueueTime) -> Bool {
        self.until != .zero && now < self.lapsesAt
    }

    /// Returns whether the provider's answer to this mail shows if the cause has ended.
    package func isTested(by mail: Attributes) -> Bool {
        self.attributes.takesEvidence(from: mail) && self.isTested(at: mail[.provider] ?? "")
    }

    func isTested(at provider: String) -> Bool {
        self.rule != .pausedByOperator && self.rule != .warmUpReserve
            && (self.providers.isEmpty || self.providers.contains(provider))
    }

    /// Returns when covered mail may next be tried. Mail that was not refused before goes first,
    /// so that one bad message cannot prolong the pause.
    package func turn(of mail: Attributes, wasRefused: Bool) -> QueueTime {
        guard self.isTested(by: mail) else {
            // Incoming mail is no probe, but it may leave if no client's mail has come as one.
            return self.rule.isPause ? self.until + Limit.probeTime : self.lapsesAt
        }
        return wasRefused ? self.until + Limit.probeTurn : self.until
    }

    /// Keeps the other covered mail waiting while a probe is under way.
    package mutating func beginProbe(at now: QueueTime) {
        self.until = now + self.rule.threshold.probeTime
        self.touch(now)
    }

    /// - Parameter stated: the operator's or the provider's time, which replaces the doubled pause.
    package mutating func refuseProbe(_ reply: Reply?, stated: Duration? = nil, at now: QueueTime) {
        self.strikes = min(self.strikes, Self.doublingsMax) + 1
        let pause = self.rule.threshold.pause * (1 << Int(self.strikes))
        self.until = now + (stated ?? min(pause, self.rule.threshold.longestPause))
        self.refusedAt = now
        // The reason of a lost DKIM record is the record to publish.
        if let reply, self.rule != .dkimRecordLost {
            self.reason = Self.kept(reply, for: self.rule)
        }
        self.touch(now)
    }

    package mutating func end(at now: QueueTime) {
        self.until = .zero
        self.touch(now)
    }

    /// A charge outlives the message whose reply it quotes, and an erasure would not recognize an
    /// address that the truncation has cut. A provider's reply therefore loses its local parts.
    private static func kept(_ reply: Reply, for rule: ChargeRule) -> Reply {
        var reply = reply
        if rule != .pausedByOperator { reply.lines = reply.lines.map(Self.withoutLocalParts) }
        return Verdict(.deferred, reply).asKept.reply
    }

    private static func withoutLocalParts(_ line: String) -> String {
        var text: [UInt8] = []
        for byte in line.utf8 {
            text.append(byte)
            guard
                let sign = ["@", "%40"].first(where: {
                    text.reversed().starts(with: $0.utf8.reversed())
                })
            else { continue }
            text.removeLast(sign.utf8.count)
            let quote = UInt8(ascii: "\"")
            let opening = text.last == quote ? text.dropLast().lastIndex(of: quote) : nil
            let start = opening ?? text.lastIndex { " <[(,;:".utf8.contains($0) }.map { $0 + 1 }
            text.replaceSubrange((start ?? 0)..., with: "...@".utf8)
        }
        return String(decoding: text, as: UTF8.self)
    }

    private mutating func touch(_ now: QueueTime) {
        self.changedAt = max(now, self.changedAt + .milliseconds(1))
    }
}

extension Charge {
    /// The key of the throttle record for the domain, the address or the family that is paused.
    package var subject: ThrottleKey {
        let (values, provider) = (self.attributes, self.attributes[.provider] ?? "")
        guard self.rule == .domainLimited else {
            // A node's public IPv4 address also stands for the IPv6 address that it does not bind.
            let address = values[.source].flatMap { IPAddress($0) }
                .flatMap { $0.isV4 && values[.family] == "IPv6" ? nil : $0.description }
            let source = address ?? values[.family] ?? values[.source] ?? ""
            return ThrottleKey(provider: provider, source: source)
        }
        return ThrottleKey(
            provider: provider, senderDomain: values[.signingDomain] ?? values[.senderDomain] ?? "",
            isSigner: values[.signingDomain] != nil, client: values[.client])
    }

    /// Unlike `subject`, this key names the source even if only one of its families is charged.
    package var sourceKey: ThrottleKey {
        let source = self.attributes[.source] ?? self.subject.source
        return ThrottleKey(provider: self.subject.provider, source: source)
    }

    /// The record to propose with `setThrottle`.
    package var record: ThrottleRecord {
        var writer = ByteWriter(capacity: 128)
        writer.u8(self.rule.rawValue)
        self.attributes.encode(into: &writer)
        writer.list(self.providers)
        for time in [self.since, self.until, self.refusedAt, self.changedAt] {
            writer.time(time)
        }
        writer.u8(self.strikes)
        var record = ThrottleRecord(self.key)
        record.version = self.version
        record.state = writer.bytes
        record.reason = self.reason
        record.forgetAt = self.forgetAt
        return record
    }

    /// An operator's pause is a lasting record, so no other charge can evict it. An ended charge is
    /// kept a little, so that a node's earlier change cannot bring it back.
    var forgetAt: QueueTime {
        guard self.until != .zero else { return self.changedAt + Limit.probeTime * 2 }
        return self.lapsesAt
            + (self.rule == .pausedByOperator ? ThrottleRecord.lastingMemory : .zero)
    }

    package init(_ record: ThrottleRecord) throws(CodecError) {
        var reader = ByteReader(record.state)
        let rule: ChargeRule = try reader.tag("rule")
        self.key = record.key
        self.rule = rule
        self.attributes = try Attributes(from: &reader)
        self.providers = try reader.list(atMost: Self.providersMax)
        self.since = try reader.unboundedTime()
        self.until = try reader.unboundedTime()
        self.refusedAt = try reader.unboundedTime()
        self.changedAt = try reader.unboundedTime()
        self.strikes = try reader.u8()
        self.reason = record.reason
        self.version = record.version
    }
}
