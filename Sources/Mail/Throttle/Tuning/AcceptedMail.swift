// AcceptedMail.swift - the mail that a provider has accepted from one node in the last minute.
//
// A provider that refuses mail for its rate does not say which rate it allows, but it has just
// shown that rate. For example, a provider accepts 30 messages of a newsletter and then refuses the
// rest for a minute. The limit is then about 30 messages a minute, whatever the speed of the burst,
// and the newsletter has used it up.
//
// Durable   nothing. A node that has no such record learns from the next burst.
// See       NodeJudge+Pauses.swift, which reads the record; LearntLimit.

package import Charges
package import Primitives

package struct AcceptedMail: Sendable {
    /// Providers commonly count by the minute.
    package static let period = Duration.seconds(60)
    /// If a minute has more messages, the record covers only the time of the newest ones.
    package static let messagesMax = 16_384

    package struct Message: Sendable {
        package var at: Instant
        package var client: UInt32
        package var isBulk = false
        package var route = ""
        /// The envelope sender.
        package var sender = ""
        package var signingDomains: [String] = []

        package init(at: Instant, client: UInt32) {
            self.at = at
            self.client = client
        }
    }

    /// The oldest message is first.
    private var messages: ArraySlice<Message> = []
    /// The record has all messages from this time on, as far as they are less than a minute old.
    private var since = Instant.zero

    package init() {}

    /// Combines the recent messages that the attributes cover.
    init(_ records: [AcceptedMail], coveredBy attributes: Attributes = [:], at now: Instant) {
        let covered = records.flatMap { $0.recent(at: now) }.filter(Self.test(for: attributes))
        for message in covered.sorted(by: { $0.at < $1.at }) { self.add(message) }
    }

    package mutating func add(_ message: Message) {
        while let first = self.messages.first, message.at - first.at >= Self.period {
            self.messages.removeFirst()
        }
        if self.messages.isEmpty { self.since = message.at }
        if self.messages.count == Self.messagesMax { self.since = self.messages.removeFirst().at }
        self.messages.append(message)
    }

    package func isEmpty(at now: Instant) -> Bool {
        self.messages.last.map { now - $0.at >= Self.period } ?? true
    }

    /// Returns the messages per hour, measured since the mail began to flow, for up to a minute.
    ///
    /// - Parameter isMinutesQuota: the provider takes no more in this minute, so a short burst
    ///   stands for the whole minute.
    package func hourly(isMinutesQuota: Bool = false, at now: Instant) -> Double {
        let count = self.recent(at: now).count
        let isWhole = isMinutesQuota && count < Self.messagesMax
        let time = isWhole ? Self.period : min(now - self.since, Self.period)
        return Double(count) * 3600 / max(1, time.inSeconds)
    }

    /// Returns whether the attributes cover more than half of the last minute's messages.
    package func isMostly(_ attributes: Attributes, at now: Instant) -> Bool {
        let recent = self.recent(at: now)
        return 2 * recent.count(where: Self.test(for: attributes)) > recent.count
    }

    /// Returns the client whose transactional mail is more than half of the last minute's mail.
    func mainTransactionalClient(at now: Instant) -> UInt32? {
        let recent = self.recent(at: now)
        var counts: [UInt32: Int] = [:]
        for message in recent where !message.isBulk { counts[message.client, default: 0] += 1 }
        // Only one client can have a majority, so the order of the dictionary does not matter.
        return counts.first { 2 * $0.value > recent.count }?.key
    }

    private func recent(at now: Instant) -> ArraySlice<Message> {
        self.messages.drop { now - $0.at >= Self.period }
    }

    /// The caller has chosen the provider and the source, so their attributes are ignored.
    private static func test(for attributes: Attributes) -> (Message) -> Bool {
        let client = attributes[.client].flatMap { UInt32($0) }
        let isBulk = attributes[.stream].map { $0 == "bulk" }
        let (route, signer) = (attributes[.route], attributes[.signingDomain])
        let ending = attributes[.senderDomain].map { "@" + $0 }
        return { message in
            if let client, client != message.client { return false }
            if let isBulk, isBulk != message.isBulk { return false }
            if let route, route != message.route { return false }
            if let signer, !message.signingDomains.contains(signer) { return false }
            return ending.map { message.sender.lowercased().hasSuffix($0) } ?? true
        }
    }
}
