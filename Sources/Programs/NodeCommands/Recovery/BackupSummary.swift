// BackupSummary.swift - what a backup or a stopped node holds, and which mail needs attention.

import API
import CLI
import CommandIO
import MailQueue
import Operations
import Primitives
import QueueModel
import Raft
import SMTP
import Spool

struct BackupSummary {
    /// Lines of each list in the table; JSON has all.
    private static let rowsMax = 10

    let header: BackupHeader
    private(set) var document: BackupDocument
    private(set) var secrets = StoredSecrets()
    /// The compressed size of all bodies.
    let storedBytes: UInt64

    init(of source: BackupSource) throws {
        var document = BackupDocument()
        var header: BackupHeader?
        var message: SavedMessage?
        var storedBytes: UInt64 = 0
        var secrets = StoredSecrets()
        try source { record in
            switch record {
            case .header(let found): header = found
            case .message(let found): message = found
            case .rows: try secrets.add(record)
            case .head, .content, .end(.withdrawn): break
            case .end(let end):
                guard let message else { unreachable("a body follows its message") }
                document.add(message, hasBody: end == .whole)
                if end == .whole { storedBytes += message.message.receipt.storedBytes }
            }
        }
        guard let header else { unreachable("records begin with the header") }
        document.cluster = header.origin
        document.node = header.node
        document.term = "\(header.position.term)"
        document.index = "\(header.position.index)"
        document.time = header.wall?.rfc3339
        self.storedBytes = storedBytes
        self.header = header
        self.document = document
        self.use(secrets)
        self.document.sealKey = secrets.sealKey
    }

    /// - Parameter secrets: as they are, or as a restore would leave them.
    mutating func use(_ secrets: StoredSecrets) {
        self.secrets = secrets
        self.document.lostSecrets = secrets.tally.lost
    }

    mutating func add(findingsOf salvage: Salvage) {
        self.document.damage = salvage.damage
        self.document.lost = salvage.losses
    }

    var isPartial: Bool { !self.document.noBody.isEmpty || !self.document.lost.isEmpty }

    func show(_ form: OutputFormat, _ terminal: Terminal) {
        terminal.show(self.document.json, as: form) { self.text + self.findings }
    }

    private var text: String {
        let all = self.document
        return """
            Cluster    \(Human.safe(all.cluster)), as node \(Human.safe(all.node)) had it
            Log        term \(all.term), index \(all.index)\(all.time.map { ", " + $0 } ?? "")
            Messages   \(Human.count(all.messages)) (recipients: \(Human.count(all.recipients)), \
            content: \(Human.bytes(all.bytes)))

            """
                + Self.list("No body  ", all.noBody, "can only be returned to their senders")
                + Self.list("In flight", all.inFlight, "may have been delivered already")
                + Self.list(
                    "Held     ", all.held, "were held or stopped, and stay on hold")
                + (all.sealKey.map { "Seal key   \($0), which backups do not contain\n" } ?? "")
                + SealDocument.text(ofLost: all.lostSecrets)
    }

    private var findings: String {
        let damage = self.document.damage.map { "Damage     \(Human.safe($0, limit: 1000))\n" }
        let lost = self.document.lost.map { "Lost       \(Human.safe($0, limit: 1000))\n" }
        return (damage + lost).joined()
    }

    private static func list(_ name: String, _ mail: [BackupDocument.Mail], _ remark: String)
        -> String
    {
        guard !mail.isEmpty else { return "\(name)  0\n" }
        var text = "\(name)  \(Human.count(mail.count)); these \(remark):\n"
        for one in mail.prefix(Self.rowsMax) {
            let to = Human.safe(one.to.joined(separator: ", "), limit: 100)
            text += "           \(one.id)  from <\(Human.safe(one.from))> to \(to)\n"
        }
        return text + (mail.count > Self.rowsMax ? "           and more; -o json lists all\n" : "")
    }
}

extension BackupDocument {
    fileprivate mutating func add(_ saved: SavedMessage, hasBody: Bool) {
        let envelope = saved.message.envelope
        func mail(where isListed: (SavedMessage.State) -> Bool) -> [Mail] {
            var mail = Mail()
            mail.to = zip(envelope.recipients, saved.states).filter { isListed($1) }.map(
                \.0.address)
            (mail.id, mail.from) = (saved.id.text, envelope.sender)
            return mail.to.isEmpty ? [] : [mail]
        }
        self.messages += 1
        self.recipients += saved.states.count
        guard hasBody else {
            self.noBody += mail { _ in true }
            return
        }
        self.bytes += saved.message.receipt.originalBytes
        self.inFlight += mail { $0 == .inFlight }
        self.held += mail { $0.isHeld }
    }
}
