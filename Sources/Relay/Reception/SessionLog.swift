// SessionLog.swift - logs an SMTP session's refusals, and counts them for the status.
//
// Gives     one line per refused connection, handshake, login, sender, recipient or message, and
//           per incomplete message. `RefusalLog` limits the rate.

import Admission
import Logging
import MailPolicy
import NIOCore
import Networking
import NodeAPI
import Primitives
import SMTP

extension SessionHandler {
    /// Bytes of a user's name that are logged.
    private static let userBytes = 256

    func logRefusal(_ refusal: RefusalRecord, _ context: ChannelHandlerContext) {
        let message: Logger.Message
        switch refusal.subject {
        case .sender: message = "sender refused"
        case .recipient: message = "recipient refused"
        case .message: message = "message refused"
        case .command(let verb):
            // The status does not count this, since the client may still send its mail.
            return self.write("command refused", context) { metadata in
                metadata["command"] = .string(verb)
                metadata["reply"] = .string(refusal.reply)
            }
        }
        self.countRefusal(refusal.reply)
        self.admission?.record(
            refusal, of: self.principal, isByFilter: self.refusalSource?.kind == "filter")
        self.write(message, context) { metadata in
            Self.add(refusal, to: &metadata)
            metadata["reply"] = .string(refusal.reply)
        }
    }

    /// Logs a message that was incomplete when the session ended.
    func logInterruption(_ context: ChannelHandlerContext) {
        guard let begun = self.session.unfinishedMessage else { return }
        self.countRefusal("the message was not received to its end")
        self.write("message not received to its end", context) { metadata in
            Self.add(begun, to: &metadata)
            metadata["size"] = .stringConvertible(Int(clamping: self.session.contentBytes))
        }
    }

    /// - Parameter reason: the cause, such as the exhausted resource.
    func logConnectionRefusal(
        _ reply: String, reason: String, _ context: ChannelHandlerContext
    ) {
        // With room for other clients, it is the limit of one address, and no fault of the node.
        let isOwn =
            reason == "sessions" && self.shared.limiter.sessions < self.rules.limits.sessions
        self.countRefusal(of: nil, reply, cause: isOwn ? .client : nil)
        self.transcript?.note("the connection is refused: \(reason)")
        self.write("connection refused", context) { metadata in
            metadata["reply"] = .string(reply)
            metadata["reason"] = .string(reason)
        }
    }

    func logTLSFailure(_ failure: TLSFailure, _ context: ChannelHandlerContext) {
        self.countRefusal(of: nil, "TLS failed: \(failure.detail)")
        self.transcript?.note("TLS failed: \(failure.detail)")
        self.write("TLS failed", context) { $0["reason"] = .string(failure.detail) }
    }

    func logLoginRefusal(
        _ user: [UInt8], _ reply: ServerReply, reason: String?, _ context: ChannelHandlerContext
    ) {
        let name = user.prefix(Self.userBytes).utf8Text
        self.countRefusal(of: name.nilIfEmpty, "\(reply.text)")
        self.transcript?.claimedUser = name
        self.write("authentication failed", context) { metadata in
            metadata["user"] = .string(name)
            metadata["reply"] = .string("\(reply.text)")
            if let reason { metadata["reason"] = .string(reason) }
        }
    }

    func countRefusal(_ reply: String) {
        // Admission knows the account, unless the session has refused MAIL by itself.
        let identified = self.admission?.principal
        self.shared.admission.meter.refuse(
            identified.flatMap { $0.account == nil ? nil : $0 } ?? self.principal, reply)
    }

    /// A client that used to sign in gets no refusal when AUTH is gone: it just leaves.
    func countMissingAuth() {
        guard !self.session.isTrusted, self.session.user == nil, !self.rules.signIn.hasUsers,
            self.transactionAt.uptimeNanoseconds == 0, !self.session.helo.isEmpty
        else { return }
        self.countRefusal(of: nil, "it leaves after EHLO, since AUTH is not offered")
    }

    /// - Parameter user: whom the client has claimed to be.
    private func countRefusal(of user: String?, _ reply: String, cause: RefusedClient.Cause? = nil)
    {
        guard !self.caller.isLocal else { return }
        self.shared.admission.meter.refuse(
            OfferingClient(.smtp, self.principal.address, name: user), reply, cause: cause)
    }

    private static func add(_ refusal: RefusalRecord, to metadata: inout Logger.Metadata) {
        metadata["from"] = .string(refusal.sender)
        if let recipient = refusal.recipient { metadata["to"] = .string(recipient) }
        if refusal.subject == .message {
            metadata["recipients"] = .stringConvertible(refusal.recipientCount)
        }
        if let id = refusal.messageID { metadata["message_id"] = .string(id) }
    }

    private func write(
        _ message: Logger.Message, _ context: ChannelHandlerContext,
        _ add: (inout Logger.Metadata) -> Void
    ) {
        let source = self.refusalSource.take()
        self.shared.admission.refusals.write(message, client: self.client, on: context.eventLoop) {
            var metadata: Logger.Metadata = [:]
            if let user = self.session.user { metadata["user"] = .string(user) }
            if let balancer = self.caller.balancer {
                metadata["balancer"] = .string(balancer.description)
            }
            if let (kind, name) = source { metadata[kind] = .string(name) }
            add(&metadata)
            return metadata
        }
    }
}
