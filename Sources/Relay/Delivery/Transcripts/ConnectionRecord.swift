// ConnectionRecord.swift - records a connection's dialogue, and keeps it for its mail.
//
// One connection carries many senders' messages, and a connection that fails to open carries none.
// So an attempt's transcript is the connection's opening and that attempt's own transaction. A
// failed opening is kept for the mail that was waiting for the connection.
//
// Cost      a successful attempt copies its commands and replies once, and allocates nothing.
// See       Dialogue, TranscriptRecorder; Docs/Internals/History.md#transcripts.

import NIOCore
import Networking
import NodeAPI
import OpenSSL
import Primitives
import QueueModel
import SMTP
import Throttle

final class ConnectionRecord {
    /// The host chooses these texts, and each outcome in the log repeats them.
    private enum EvidenceLimit {
        static let nameBytes = 100
        static let reasonBytes = 300
    }

    /// The different failed openings that one lease keeps.
    private static let openingsMax = 10

    private let contact: HostContact

    /// The dialogue up to the end of the TLS handshake.
    private var beforeTLS = Dialogue()
    /// The rest of the opening.
    private var opening = Dialogue()
    /// The part that is under way.
    private var current = Dialogue()
    private var securedAt: Int64?
    private var isFailureKept = false
    /// Where the message's content lies in the connection's outbound buffer.
    var content: Range<Int>?
    var tls: TLSConnection?
    private(set) var tlsVersion: String?
    private var cipher: String?
    private var localAddress: IPAddress?
    private var knownFacts: Facts<AttemptFact>?

    init(_ contact: HostContact) { self.contact = contact }

    private var host: PlannedHost { self.contact.host }

    private var now: Int64 { Int64(clamping: self.contact.owner.now.uptimeNanoseconds) }

    func note(_ text: String) { self.current.note(text, at: self.now) }

    func connected(from address: SocketAddress?) {
        self.localAddress = address.flatMap { IPAddress($0) }
        self.note("connected")
    }

    func secured(_ info: TLSInfo) {
        self.tlsVersion = info.version
        self.cipher = info.cipher
        self.securedAt = self.now
        self.current.shortenOpening()
        swap(&self.beforeTLS, &self.current)
    }

    func opened() {
        self.current.shortenOpening()
        swap(&self.opening, &self.current)
    }

    func beginTransaction() { self.current.removeAll() }

    func received(_ bytes: ByteBuffer) { self.current.add(.replies, bytes, at: self.now) }

    /// The content of a large message bypasses the outbound buffer.
    func beginLargeContent() { self.current.noteContent(at: self.now) }

    func sent(_ out: ByteBuffer) {
        let now = self.now
        guard let content = self.content.take() else {
            return self.current.add(.commands, out, at: now)
        }
        out.withUnsafeReadableBytes { bytes in
            self.current.add(.commands, .init(rebasing: bytes.prefix(content.lowerBound)), at: now)
            self.current.noteContent(at: now)
            self.current.add(
                .commands, .init(rebasing: bytes.dropFirst(content.upperBound)), at: now)
        }
    }

    // MARK: - Transcripts

    /// Keeps a connection that has failed before it could carry mail.
    func transcribeOpening(_ failure: String, _ session: borrowing ClientSession) {
        guard !self.isFailureKept, let recorder = self.contact.owner.transcripts else { return }
        self.isFailureKept = true
        if self.securedAt == nil, let note = self.certificateNote { self.note(note) }
        self.note(failure)
        self.current.shortenOpening()
        // Beside a connection that works, the failure delays only the next message.
        let isAlone = self.contact.destination.connections.allSatisfy(\.isOpening)
        let waiting =
            self.contact.destination.moved
            + self.contact.destination.fresh.prefix(isAlone ? .max : 1)
        let key = "\(self.host.place) \(failure)"
        let draft = self.draft(session, hasFailed: true)
        let facts = self.factsOfFailedOpening(session)
        for batch in waiting where !batch.tried.contains(self.host.address) {
            // Mail that another host has answered ends with that host's reply.
            if isAlone, batch.lastVerdict == nil { batch.lease?.failedConnection = facts }
            guard let lease = batch.lease, !lease.failedOpenings.contains(key),
                lease.failedOpenings.count < Self.openingsMax
            else { continue }
            lease.failedOpenings.append(key)
            let recipients = lease.delivery.recipients.map(\.recipient)
            let rules = self.rules(of: recorder, selecting: recipients, of: lease)
            recorder.keep(draft, of: lease.delivery, to: recipients, rules: rules)
        }
    }

    /// Keeps a transaction if it has failed for any recipient, or if a rule selects it.
    func transcribe(
        _ result: ClientResult, of batch: RecipientBatch, _ lease: Lease,
        _ session: borrowing ClientSession
    ) {
        lease.failedConnection = nil
        let indexes = 0..<batch.positions.count
        let hasFailed = indexes.contains { !result[$0].isTaken }
        guard let recorder = self.contact.owner.transcripts, hasFailed || recorder.hasRules,
            recorder.isOn
        else { return }
        let recipients = indexes.map { lease.delivery.recipients[batch.positions[$0]].recipient }
        let rules = self.rules(of: recorder, selecting: recipients, of: lease)
        guard hasFailed || !rules.isEmpty else { return }
        if case .unfit(let reply) = result[0] { self.note(reply.summary) }
        let draft = self.draft(session, hasFailed: hasFailed)
        recorder.keep(draft, of: lease.delivery, to: recipients, rules: rules)
    }

    private func rules(
        of recorder: TranscriptRecorder, selecting recipients: [Recipient], of lease: Lease
    ) -> [UInt64] {
        let delivery = lease.delivery
        guard recorder.hasRules else { return [] }
        var mail = MailTraits(
            delivery.envelope, receivedFrom: delivery.receivedFrom, bytes: delivery.originalBytes)
        mail.id = delivery.id.message
        mail.group = lease.nextHost
        mail.provider = self.contact.sendingIP.key.provider
        mail.pool = self.contact.destination.key.pool
        mail.source = self.sourceAddress?.description
        var found = Set(recorder.rules(selecting: mail, to: recipients))
        // Behind a smart host, each recipient has a provider of its own too.
        let addresses = Set(recipients.map(\.address))
        for (index, recipient) in delivery.recipients
        where self.contact.options.isRouted && addresses.contains(recipient.address) {
            mail.provider =
                lease.providers[index]
                ?? self.contact.owner.routing.providers.provider(
                    ofDomain: String(recipient.domain))?.name
            found.formUnion(recorder.rules(selecting: mail, to: [recipient]))
        }
        return found.sorted()
    }

    private func draft(_ session: borrowing ClientSession, hasFailed: Bool) -> TranscriptDraft {
        let openedAt = Int64(clamping: self.contact.openedAt.uptimeNanoseconds)
        let source = self.sourceAddress.map { " from \($0)" } ?? ""
        let proxy = self.contact.proxy.map { " through \($0)" } ?? ""
        var start = Dialogue()
        start.note("connecting to \(self.host.place)\(source)\(proxy)", at: openedAt)
        if let reason = self.contact.plaintextReason {
            start.note("without TLS: \(reason)", at: openedAt)
        }
        var handshake = Dialogue()
        if let time = self.securedAt {
            let check = self.contact.options.tls == .verify ? "verified" : "not verified"
            handshake.note("\(self.tlsVersion ?? "") \(self.cipher ?? ""), \(check)", at: time)
            if let note = self.certificateNote { handshake.note(note, at: time) }
        }
        var earlier = Dialogue()
        if self.contact.transactions > 0 {
            earlier.note(
                "earlier transactions on this connection: \(self.contact.transactions)",
                at: Int64(clamping: self.contact.begunAt.uptimeNanoseconds))
        }
        var draft = TranscriptDraft(
            [start, self.beforeTLS, handshake, self.opening, earlier, self.current],
            at: self.now, SystemClock.wallTime())
        draft.secrets = session.secrets
        if let credentials = self.contact.options.credentials {
            draft.secrets.append(Array(credentials.password.utf8))
        }
        draft.transcript.peer = self.host.place
        draft.transcript.hasFailed = hasFailed
        return draft
    }

    // MARK: - Facts for events

    /// Returns what all attempts of the connection have in common. The facts are made only once.
    func facts(_ session: borrowing ClientSession) -> Facts<AttemptFact> {
        let facts = self.knownFacts ?? self.commonFacts(session)
        self.knownFacts = facts
        return facts
    }

    /// The address that the connection comes from, as far as this machine knows it.
    private var sourceAddress: IPAddress? {
        guard self.host.socket == nil else { return nil }
        return self.contact.sendingIP.address ?? self.localAddress
            ?? self.contact.owner.routing.source(for: self.host.address)
    }

    private func commonFacts(_ session: borrowing ClientSession) -> Facts<AttemptFact> {
        var facts = Facts<AttemptFact>()
        facts[text: .provider] = self.contact.sendingIP.key.provider
        facts[text: .source] = self.contact.sendingIP.address?.description
        if self.contact.sendingIP.address != nil {
            facts[text: .pool] = self.contact.destination.key.pool
        }
        facts[text: .address] =
            self.host.socket == nil ? self.host.address.description : nil
        facts[text: .tls] = self.tlsVersion
        if !self.contact.options.isRouted { facts[text: .atMX] = "" }
        facts[text: .tlsCheck] =
            self.host.tls?.label ?? (self.contact.options.tls == .verify ? "verify" : nil)
        if self.contact.sendingIP.address == nil {
            facts[text: .localAddress] = self.sourceAddress?.description
        }
        if self.contact.sendingIP.address == nil, !self.contact.options.isRouted {
            self.addPublicAddress(to: &facts)
        }
        facts[text: .cipher] = self.cipher
        if !session.isUnderTLS, let reason = session.tlsRefusal ?? self.contact.plaintextReason {
            facts[text: .tlsFallback] = Self.shortened(reason, to: EvidenceLimit.reasonBytes)
        }
        guard let (info, issuer) = self.tls?.serverCertificate else { return facts }
        facts[text: .certificateName] = Self.shortened(info.title, to: EvidenceLimit.nameBytes)
        facts[text: .certificateIssuer] = Self.shortened(issuer, to: EvidenceLimit.nameBytes)
        facts[number: .certificateExpiry] = UInt64(clamping: info.notAfter.milliseconds / 1000)
        facts[bytes: .certificateHash] = info.fingerprint.bytes
        return facts
    }

    private func addPublicAddress(to facts: inout Facts<AttemptFact>) {
        if case .node(let address) = self.contact.sendingIP.source {
            facts[text: .publicAddress] = address.description
        } else if let address = self.contact.owner.routing.pools.node.publicAddress {
            facts[text: .publicAddress] = address.description
            facts[text: .sharedLimits] = ""
        }
    }

    /// The queue counts an outcome with `provider` and `source` as mail that was offered there.
    private func factsOfFailedOpening(_ session: borrowing ClientSession) -> Facts<AttemptFact> {
        var facts = self.commonFacts(session)
        for fact in [AttemptFact.provider, .source, .publicAddress, .sharedLimits, .atMX] {
            facts[bytes: fact] = nil
        }
        facts[text: .localAddress] = self.sourceAddress?.description
        facts[text: .unopened] = ""
        return facts
    }

    /// Also names a certificate that was not accepted.
    private var certificateNote: String? {
        self.tls?.serverCertificate.map { info, issuer in
            "certificate \(info.title), issued by \(issuer), valid until \(info.notAfter.rfc3339), "
                + "SHA-256 \(info.fingerprint.hex)"
        }
    }

    private static func shortened(_ text: String, to bytes: Int) -> String {
        text.utf8.prefix(bytes).utf8Text
    }
}

extension CertificateInfo {
    fileprivate var title: String {
        self.commonName.isEmpty ? self.names.first ?? "" : self.commonName
    }
}
