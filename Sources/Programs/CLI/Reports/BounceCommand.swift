// BounceCommand.swift - posthouse bounce, and its verb `test`.
//
// See       Docs/Internals/History.md#the-reader.

package import ArgumentParser
import CommandIO
import Glibc
import Primitives
import ReportReader
import SMTP

package struct BounceCommand: ParsableCommand, CommandWithExamples {
    package static let configuration = CommandConfiguration(
        commandName: "bounce", abstract: "Inspect bounces and complaints that arrive by mail.",
        subcommands: [
            BounceTestCommand.self, BounceList.self, BounceShow.self, BounceDrop.self,
            BounceRotate.self,
        ])
    package static let examples = [
        CommandExample("Show how Posthouse classifies a saved bounce.", "bounce test bounce.eml"),
        CommandExample("List the reports that need manual review.", "bounce list"),
        CommandExample("Read a report.", "bounce show 5KQ2M0VXH7C1T"),
        CommandExample("Delete a report.", "bounce drop 5KQ2M0VXH7C1T"),
        CommandExample("Prevent forged reports after a backup has leaked.", "bounce rotate"),
    ]
    package init() {}

}

struct BounceTestCommand: CLICommand {
    private static let bytesMax = ReportReading.Limit.messageBytes

    static let configuration = CommandConfiguration(
        commandName: "test",
        abstract: "Show how Posthouse classifies a bounce, a complaint or another message.",
        discussion: "This command does not need a running node, and changes nothing.")
    @Argument(
        help: "A file with the complete message, such as an .eml file, or - for standard input.")
    var file: String
    @OptionGroup var output: OutputOption

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let bytes = try self.start(terminal)
        guard !bytes.isEmpty else { throw CommandFailure(.badData, "\(self.name) is empty") }
        guard !bytes.starts(with: [0xD0, 0xCF, 0x11, 0xE0]) else {
            throw CommandFailure(
                .badData, "\(self.name) is in Outlook's .msg format; save the message as .eml")
        }
        let reading = ReportReading(bytes)
        terminal.show(reading.document, as: self.output.format) { reading.text }
    }

    private var name: String { self.file == "-" ? "standard input" : Human.safe(self.file) }

    /// As much of the message as a node reads.
    private func start(_ terminal: Terminal) throws(CommandFailure) -> [UInt8] {
        let descriptor = self.file == "-" ? nil : open(self.file, O_RDONLY | O_CLOEXEC)
        guard descriptor != -1 else { throw self.failure(errno) }
        defer { _ = descriptor.map(close) }
        var bytes: [UInt8] = []
        while bytes.count < Self.bytesMax {
            guard let piece = descriptor.map(Terminal.readPiece) ?? terminal.readAvailable() else {
                throw self.failure(errno)
            }
            if piece.isEmpty { break }
            bytes += piece
        }
        return bytes
    }

    private func failure(_ code: Int32) -> CommandFailure {
        CommandFailure(
            code == ENOENT ? .noSuchThing : code == EACCES ? .notPermitted : .inputOutput,
            "cannot read \(self.name): \(String(cString: strerror(code)))")
    }
}

extension ReportReading {
    fileprivate var document: JSON {
        func list(ofOwnKind: Bool) -> JSON {
            .list(self.recipients.filter { ($0.kind == self.kind) == ofOwnKind }.map(\.document))
        }
        return [
            "schema": "posthouse.bounce_test/1", "kind": .text(self.kind.rawValue),
            "recipients": list(ofOwnKind: true), "other_recipients": list(ofOwnKind: false),
            "standard": .flag(self.isStandard),
            "feedback_type": JSON(self.feedbackType),
            "complaint": .flag(self.isComplaint),
            "message_id": JSON(self.returned("message-id").first),
        ]
    }

    fileprivate var text: String {
        var rows: [(String, String?)] = [("kind", self.kind.rawValue)]
        if self.kind == .complaint {
            let effect = self.isComplaint ? "a reader has objected" : "it stops no mail"
            rows.append(("feedback", "\(self.feedbackType ?? "no type"): \(effect)"))
        }
        rows.append(("message id", self.returned("message-id").first))
        let blocks = [rows] + self.recipients.map(\.rows)
        return blocks.map { Human.fields(width: 13, $0) }.joined(separator: "\n")
    }
}

extension ReportedRecipient {
    fileprivate var document: JSON {
        [
            "address": .text(self.address), "status": JSON(self.status?.description),
            "kind": .text(self.kind.rawValue),
            "final_address": JSON(self.finalAddress),
            "diagnostic": .text(self.diagnostic),
            "class": JSON(self.replyClass?.label),
            "bad_mailbox": .flag(self.isBadMailbox),
        ]
    }

    fileprivate var rows: [(String, String?)] {
        let replyClass = self.replyClass
        let doubt = replyClass == .badMailbox ? "in doubt, so its event has unknown, and it " : ""
        let verdict =
            self.isBadMailbox ? "counts towards suppression" : doubt + "suppresses nothing"
        return [
            ("recipient", self.address), ("forwarded to", self.finalAddress),
            ("result", self.kind.rawValue), ("status", self.status?.description),
            ("reason", self.diagnostic.isEmpty ? nil : self.diagnostic),
            ("class", replyClass.map { "\($0.label): \(verdict)" }),
        ]
    }
}
