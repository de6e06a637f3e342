// PostAttempt.swift - delivers one message as an HTTP POST.
//
// The header of the request states the body's length and signature, but a message may be too large
// to keep in memory. The attempt therefore reads the message twice: first to measure and sign it,
// and then to send it in pieces.
//
// The application must not get a damaged message, or one that another node has taken over. The last
// piece of the body therefore has the role of SMTP's final dot. It is sent only after the content's
// digest has been checked, while this node's lease on the delivery is valid, and before the
// message's time limit.
//
// For example, a node loses its lease halfway through a message of 20 MB. The node withholds the
// last piece, so the application sees an incomplete request. The next holder of the lease posts the
// message again, with the same id.
//
// Standard  RFC 5321 §4.4 (Return-Path), RFC 9228 (Delivered-To), RFC 8098 §2.3
//           (Original-Recipient).

import NIOCore
import Networking
import NodeAPI
import Primitives
import QueueModel
import SMTP
import Settings
import Synchronization

final class PostAttempt: Sendable {
    enum Ending: Sendable {
        case tried(PostResult)
        case leaseOver
        case unread(SigningFailure)
    }

    private enum Phase {
        case connecting, sending
        /// The last piece is out, so the application may have the message.
        case sent
        case withdrawn(Ending)
    }

    /// This many bytes are collected for one write.
    private static let writeBytes = 65_536

    private let mail: FinalCopy
    /// The recipient of `mail`, and any others that share the request.
    private let addresses: [String]
    private let client: PostClient
    private let phase = Mutex(Phase.connecting)

    init(_ mail: FinalCopy, to addresses: [String], by client: PostClient) {
        self.mail = mail
        self.addresses = addresses
        self.client = client
    }

    /// Keeps the request from being completed. Returns false if it is too late for that.
    func withdraw() -> Bool { self.advance(to: .withdrawn(.leaseOver)) }

    func run() async -> Ending {
        do {
            let response = try await self.post()
            // Only after an earlier attempt can the application have the message without this body.
            if response.status / 100 == 2, self.mail.delivery.attempt == 1, self.withdraw() {
                return .tried(.broken("it hung up before the end of the message", isSent: false))
            }
            return .tried(.answered(status: response.status, retryAfter: response.retryAfter))
        } catch let failure as HTTPFailure {
            let phase = self.phase.withLock { phase -> Phase in
                defer { if case .sending = phase { phase = .withdrawn(.leaseOver) } }
                return phase
            }
            switch phase {
            case .connecting: return .tried(.unreachable(failure.reason))
            case .sending: return .tried(.broken(failure.reason, isSent: false))
            case .sent: return .tried(.broken(failure.reason, isSent: true))
            case .withdrawn(let ending): return ending
            }
        } catch {
            return .unread(error as? SigningFailure ?? .body(.unavailable))
        }
    }

    /// Returns false if the request is already in the opposite final phase.
    private func advance(to next: Phase) -> Bool {
        self.phase.withLock { phase -> Bool in
            switch (phase, next) {
            case (.withdrawn, .withdrawn): return true
            case (.withdrawn, _), (.sent, _): return false
            case (.connecting, _), (.sending, _):
                phase = next
                return true
            }
        }
    }

    private func post() async throws -> HTTPClient.Response {
        let delivery = self.mail.delivery
        let address = self.mail.recipient.address
        let posting = self.client.route.posting
        let envelope = SNSEnvelope(
            about: "\(delivery.id.message.text) \(delivery.acceptedAt.milliseconds) \(address)")
        let fields = try await self.fields()
        var body = PostedBody()
        var headers = [("Content-Type", "message/rfc822")]
        if posting.format == .ses {
            let notice = ReceivedNotice(
                envelope: envelope, sender: delivery.sender, recipient: address,
                acceptedAt: delivery.acceptedAt, start: try await self.start(behind: fields))
            body = notice.body
            headers = envelope.headers
        }
        let signature = WebhookSignature(
            id: envelope.id, at: SystemClock.wallTime(), secrets: posting.secrets)
        var byteCount = 0
        try await self.read(behind: fields, as: body) { bytes, _ in
            byteCount += bytes.count
            signature.add(bytes)
        }
        let upload = HTTPClient.Upload(byteCount: byteCount) { [body] write in
            try await self.send(behind: fields, as: body, write)
        }
        return try await self.client.post(upload, headers: headers + signature.finish())
    }

    /// Applications find the inbox of a blind copy by `X-Original-To`. That field therefore names
    /// the envelope's recipient, and never the ORCPT that a client has stated.
    private func fields() async throws -> [UInt8] {
        let recipient = self.mail.recipient
        var text = RecipientBatch.returnPath(self.mail.delivery.sender)
        text += "Delivered-To: \(recipient.address)\r\n"
        for address in self.addresses { text += "X-Original-To: \(address)\r\n" }
        if let original = recipient.original {
            text += "Original-Recipient: rfc822;\(original)\r\n"
        }
        var bytes = Array(text.utf8)
        for added in try await self.mail.addedFields() { bytes += added.readableBytesView }
        return bytes
    }

    private func start(behind fields: [UInt8]) async throws -> [UInt8] {
        var bytes = fields
        var reader = try await self.mail.reader()
        while bytes.count < ReceivedNotice.headerBytesMax, let part = try await reader.next() {
            bytes += part.readableBytesView
        }
        return Array(bytes.prefix(ReceivedNotice.headerBytesMax))
    }

    /// The last piece is never empty, and comes only after the reader has checked the content.
    private func read(
        behind fields: [UInt8], as format: PostedBody,
        _ take: (_ bytes: [UInt8], _ isLast: Bool) async throws -> Void
    ) async throws {
        var body = format
        var held = fields
        var reader = try await self.mail.reader()
        while let part = try await reader.next() {
            try Task.checkCancellation()
            if held.count >= Self.writeBytes, part.readableBytes > 0 {
                try await take(body.encode(held, isLast: false), false)
                held = []
            }
            part.withUnsafeReadableBytes { held.append(contentsOf: $0) }
        }
        try await take(body.encode(held, isLast: true), true)
    }

    private func send(
        behind fields: [UInt8], as body: PostedBody, _ write: HTTPClient.Upload.Write
    ) async throws {
        guard self.advance(to: .sending) else { throw CancellationError() }
        do {
            try await self.read(behind: fields, as: body) { bytes, isLast in
                if isLast, !self.commit() { throw CancellationError() }
                try await write(bytes)
            }
        } catch let failure as SigningFailure {
            _ = self.advance(to: .withdrawn(.unread(failure)))
            throw failure
        }
    }

    /// Decides whether the last piece may be sent, by the rules for SMTP's final dot.
    private func commit() -> Bool {
        let delivery = self.mail.delivery
        let isLate = delivery.isPastLimit(at: SystemClock.wallTime())
        if isLate || !self.mail.owner.leaseSource.mayFinish(delivery) { _ = self.withdraw() }
        return self.advance(to: .sent)
    }
}
