// SendmailCommand.swift - sendmail, mailq and newaliases.
//
// All mail goes through the drop folder, so sending needs no running relay, token or privilege.
// See       Docs/Guides/Sending.md#sendmail-and-cron; posthouse/DropPickup.

package import ArgumentParser
import Glibc
import SMTP

package struct SendmailCommand: ConsoleCommand {
    package static let configuration = CommandConfiguration(
        commandName: "sendmail", abstract: "Send mail with the traditional sendmail interface.",
        usage: "sendmail [option ...] [--] [recipient ...]\nmailq\nnewaliases",
        discussion: """
            Reads a message from standard input, applies /etc/aliases (or $POSTHOUSE_ALIASES), and \
            stores it in \(DropFolder.standardPath) (or $POSTHOUSE_DROP_FOLDER), where it waits \
            for the relay. Exit code 0 means that it is on disk.

              -t          Also send to the addresses in To, Cc and Bcc.
              -i, -oi     A line with a single dot does not end the message.
              -f ADDRESS  The envelope sender (also -r); default: your account.
              -F NAME     The sender's name, if the message has no From field.
              -N LIST     Reports: never, or any of success,failure,delay.
              -R PART     What a report returns: full or hdrs.
              -V ID       The envelope id for reports.
              -n          Do not apply aliases.
              -v          Name the stored file.
              -bs         Speak SMTP on standard input and output.
              -bv         Print the recipients after aliases; send nothing.
              -bp         List the queue, as mailq does.
              -bi, -I     Check the aliases, as newaliases does.
              -q          Retry deferred mail now.

            Ignored: -A, -B, -C, -G, -L, -O, -U, -X, -bm, -e, -h, -m, -p and other uses of -o.
            """)

    @Argument(help: "Options and recipients.") var arguments: [String] = []
    package init() {}

    /// The arguments of `posthouse` for a whole command line, which may use one of the program's
    /// other names. The options of sendmail are put after `--`, out of ArgumentParser's reach.
    package static func translate(_ commandLine: [String]) -> [String] {
        var rest = Array(commandLine.dropFirst())
        switch commandLine.first?.split(separator: "/").last {
        // BSD mail programs pass the second name.
        case "sendmail", "send-mail": break
        case "mailq": rest = ["-bp"] + rest
        case "newaliases": rest = ["-bi"] + rest
        case _:
            guard rest.first == "sendmail" else { return rest }
            rest.removeFirst()
        }
        let wantsHelp = rest == ["-h"] || rest.prefix { $0 != "--" }.contains("--help")
        return ["sendmail"] + (wantsHelp ? ["--help"] : ["--"] + rest)
    }

    func perform(_ terminal: Terminal) throws(CommandFailure) {
        let options = try SendmailOptions(self.arguments)
        switch options.mode {
        case .send: try Self.send(options, terminal)
        case .smtp:
            try SendmailSession(terminal: terminal) { envelope, content throws(CommandFailure) in
                var envelope = envelope
                envelope.recipients = Self.expand(envelope.recipients, options, terminal)
                return try Self.store(envelope, content, terminal)
            }.run()
        case .listQueue: try MailqListing.show(terminal, server: Self.parsed([]))
        case .retryQueue:
            let retry: QueueRetry = try Self.parsed(["--state", "deferred", "--yes"])
            try retry.perform(terminal)
        case .checkAliases:
            var aliases = Aliases(terminal)
            let count = aliases.check()
            guard aliases.isComplete else { throw CommandFailure(.configuration) }
            terminal.write("\(Human.safe(aliases.path)): \(count) aliases\n")
        case .showRecipients:
            let (recipients, mistyped) = try Self.recipients(options, header: [], terminal)
            if let first = mistyped.first { throw AddressList.invalid(first) }
            for recipient in recipients {
                terminal.write(Human.safe(recipient.address) + "\n")
            }
        }
    }

    private static func send(
        _ options: SendmailOptions, _ terminal: Terminal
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
        let message = try SentMessage(
            input.content(sender: sender, fullName: options.fullName),
            addresses: recipients.map(\.address) + header.flatMap(\.addresses) + [sender])
        if let doubt = message.doubt { terminal.tell("posthouse: warning: \(doubt)") }
        // Most callers discard warnings, so the relay also sends a report.
        let reported = mistyped.compactMap { MistypedRecipient.address(for: $0) }
            .map { Recipient(address: $0, notify: options.notify) }
        let envelope = Envelope(
            sender: sender, recipients: recipients + reported, ret: options.ret,
            envid: options.envid)
        let id = try Self.store(envelope, message.bytes, terminal)
        for text in mistyped {
            terminal.tell(
                "posthouse: warning: \(AddressList.invalid(text).message); "
                    + "the other recipients get the message")
        }
        if options.isVerbose, !envelope.recipients.isEmpty {
            terminal.tell("stored as \(DropFolder(terminal).path(id, .waiting))")
        }
    }

    private static let noRecipients = CommandFailure(
        .usage, "no recipients; name them as arguments, or use -t with a To field")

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
        _ envelope: Envelope, _ content: [UInt8], _ terminal: Terminal
    ) throws(CommandFailure) -> String {
        // All recipients are aliases of /dev/null.
        if envelope.recipients.isEmpty { return "discarded" }
        do {
            return try DropFolder(terminal).store(envelope, content)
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

    private static func parsed<Parsed: ParsableArguments>(
        _ arguments: [String]
    ) throws(CommandFailure) -> Parsed {
        do {
            return try Parsed.parse(arguments)
        } catch {
            throw CommandFailure(.internalFault, Parsed.message(for: error))
        }
    }
}

extension SendmailCommand: CommandWithExamples {
    package static let examples = [
        CommandExample("Send to the recipients in the header.", "sendmail -t -i < mail.eml")
    ]
}
