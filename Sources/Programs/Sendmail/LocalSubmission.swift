// LocalSubmission.swift - takes a message of sendmail from standard input to the drop folder.

package import CommandIO
import Glibc
import SMTP

package enum LocalSubmission {
    private static let noRecipients = CommandFailure(
        .usage, "no recipients; name them as arguments, or use -t with a To field")

    package static func send(
        _ options: SendmailOptions, into folder: DropFolder, _ terminal: Terminal
    ) throws(CommandFailure) {
        // Fail before a person types the message.
        if options.recipients.isEmpty, !options.readsRecipientsFromHeader {
            throw Self.noRecipients
        }
        let given = options.sender ?? LocalHost.user
        let sender = ["", "<>"].contains(given) ? "" : try AddressList.addresses(in: given)[0]
        let input = try SendmailMessage(reading: terminal, endsAtDot: options.endsAtDot)
        let header = options.readsRecipientsFromHeader ? input.recipients : []
        let (recipients, mistyped) = try Self.recipients(options, header: header, terminal)
        let message = try NormalizedMessage(
            input.content(sender: sender, fullName: options.fullName),
            addresses: recipients.map(\.address) + header.flatMap(\.addresses) + [sender])
        if let doubt = message.doubt { terminal.tell("posthouse: warning: \(doubt)") }
        // Most callers discard warnings, so the relay also sends a report.
        let reported = mistyped.compactMap { MistypedRecipient.address(for: $0) }
            .map { Recipient(address: $0, notify: options.notify) }
        let envelope = Envelope(
            sender: sender, recipients: recipients + reported, ret: options.ret,
            envid: options.envid)
        let id = try Self.store(envelope, message.bytes, in: folder)
        for text in mistyped {
            terminal.tell(
                "posthouse: warning: \(AddressList.invalid(text).message); "
                    + "the other recipients get the message")
        }
        if options.isVerbose, !envelope.recipients.isEmpty {
            terminal.tell("stored as \(folder.path(id, .waiting))")
        }
    }

    package static func speakSMTP(
        _ options: SendmailOptions, into folder: DropFolder, _ terminal: Terminal
    ) throws(CommandFailure) {
        try SendmailSession(terminal: terminal) { envelope, content throws(CommandFailure) in
            var envelope = envelope
            envelope.recipients = Self.expand(envelope.recipients, options, terminal)
            return try Self.store(envelope, content, in: folder)
        }.run()
    }

    package static func showRecipients(_ options: SendmailOptions, _ terminal: Terminal)
        throws(CommandFailure)
    {
        let (recipients, mistyped) = try Self.recipients(options, header: [], terminal)
        if let first = mistyped.first { throw AddressList.invalid(first) }
        for recipient in recipients {
            terminal.write(Human.safe(recipient.address) + "\n")
        }
    }

    /// Fails only if no recipient is left, so that the caller still has the message.
    private static func recipients(
        _ options: SendmailOptions, header: [RecipientList], _ terminal: Terminal
    ) throws(CommandFailure) -> (valid: [Recipient], mistyped: [String]) {
        var addresses: [String] = []
        var mistyped: [String] = []
        for argument in options.recipients where !argument.isEmpty {
            let list = RecipientList(ArraySlice(argument.utf8))
            addresses += list.addresses
            mistyped += list.addresses.isEmpty && list.mistyped.isEmpty ? [argument] : list.mistyped
        }
        addresses += header.flatMap(\.addresses)
        mistyped += header.flatMap(\.mistyped)
        guard !addresses.isEmpty else {
            throw mistyped.first.map(AddressList.invalid) ?? Self.noRecipients
        }
        let all = addresses.map { Recipient(address: $0, notify: options.notify) }
        return (Self.expand(all, options, terminal), mistyped)
    }

    private static func expand(
        _ recipients: [Recipient], _ options: SendmailOptions, _ terminal: Terminal
    ) -> [Recipient] {
        guard options.usesAliases else { return recipients }
        var aliases = Aliases(terminal)
        return aliases.expand(recipients)
    }

    private static func store(
        _ envelope: Envelope, _ content: [UInt8], in folder: DropFolder
    ) throws(CommandFailure) -> String {
        // All recipients are aliases of /dev/null.
        if envelope.recipients.isEmpty { return "discarded" }
        do {
            return try folder.store(envelope, content)
        } catch {
            let remedy =
                switch error.code {
                case ENOSPC, EDQUOT: "free disk space"
                case EROFS: "make it writable (for a systemd service: ReadWritePaths)"
                case ENOENT, EACCES: "create it for the relay's user and group with mode 3777"
                case _: "check the disk"
                }
            throw CommandFailure(.tryAgain, Human.safe("\(error); \(remedy), then send again"))
        }
    }
}
