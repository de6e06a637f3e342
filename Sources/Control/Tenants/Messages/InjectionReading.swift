// InjectionReading.swift - reads the forms of `POST /v1/messages` into one value.
//
// Gives     content with CRLF. Admission applies the limits, and validates the addresses.

import API
import HTTPServer
import NIOCore
import NodeAPI
import Primitives
import SMTP

extension Injection {
    enum Limit {
        static let keyBytes = 255
        /// The size limit of the line in front of the message of `POST /v1/send`.
        static let envelopeBytes = 1 << 20
        /// A JSON request may have this size however small `relay.max_message` is.
        static let jsonBytesMin = 10 << 20
        /// A JSON request may have this many values. Each takes some 50 bytes while it is read.
        static let jsonValues = 500_000
    }

    static func json(_ body: ByteBuffer, _ name: String = "the body") throws(APIError) -> JSON {
        let text = body.withoutByteOrderMark
        switch text.withUnsafeReadableBytes({ JSON.read($0, valuesMax: Limit.jsonValues) }) {
        case .success(let json): return json
        case .failure(let fault) where fault.what == "too many values":
            throw .invalid("\(name) has more than \(Limit.jsonValues) JSON values")
        case .failure(let fault):
            throw .invalid("\(name) is not JSON: \(fault.what) at byte \(fault.offset)")
        }
    }

    /// A whole message, with its envelope in the query. Names are left out of the envelope.
    init(query: EnvelopeQuery, content: ByteBuffer) throws(APIError) {
        var draft = MessageDraft()
        guard let sender = query.from ?? query.returnPath else {
            throw .invalid("the query needs one from=")
        }
        (draft.from, draft.to, draft.returnPath) = (sender, query.to ?? [], query.returnPath)
        try self.init(envelopeOf: draft, content: content)
        let tags = (query.tags ?? []).map { text in
            let name = text.unicodeScalars.prefix { $0 != "=" }
            return (String(name), String(text.unicodeScalars.dropFirst(name.count + 1)))
        }
        try self.set(tags: tags, list: query.list, sendAt: query.sendAt, expiresIn: query.expiresIn)
        try self.set(stream: query.stream)
        if query.keeps == false { self.facts[number: .isNotKept] = 1 }
    }

    /// - Parameter limit: bytes of the content.
    init(_ request: InjectionRequest, limit: Int) throws(APIError) {
        let draft = try MessageDraft(request)
        let hasBody = draft.text != nil || draft.html != nil || !draft.attachments.isEmpty
        if let message = request.message, !message.isEmpty || !hasBody {
            // Programs that fill in a structure send its unset members as empty ones.
            guard [draft.subject, draft.text, draft.html].allSatisfy({ $0?.isEmpty != false }),
                draft.headers.isEmpty, draft.replyTo.isEmpty, draft.attachments.isEmpty
            else {
                throw .invalid(
                    "\"message\" excludes subject, text, html, reply_to, headers and attachments")
            }
            guard message.utf8.count <= limit else { throw .tooLarge(limit: limit) }
            try self.init(envelopeOf: draft, content: ByteBuffer(string: message))
        } else {
            guard hasBody else {
                throw .invalid(
                    "the request needs \"message\", \"text\", \"html\" or \"attachments\"")
            }
            try self.init(draft, limit: limit)
        }
        guard request.to != nil || !self.recipients.isEmpty || request.hasEntries else {
            throw .invalid("to is missing")
        }
        if let meta = request.meta { try self.set(meta: meta.json) }
        try self.set(
            tags: (request.tags?.all ?? []).map { ($0.name, $0.value?.text ?? "") },
            list: request.list,
            sendAt: request.sendAt, expiresIn: request.expiresIn)
        try self.set(stream: request.stream)
        if request.keeps == false { self.facts[number: .isNotKept] = 1 }
    }

    private init(envelopeOf draft: MessageDraft, content: ByteBuffer) throws(APIError) {
        do {
            let (sender, recipients) = try draft.envelope()
            self.init(sender: sender, recipients: recipients, content: content)
        } catch {
            throw error.apiError
        }
        self.hasStatedReturnPath = draft.returnPath != nil
        try self.normalizeLineEnds()
    }

    /// The body of `POST /v1/send`: one line of JSON `{"from","to":[…]}`, LF, the message.
    init(sent body: ByteBuffer) throws(APIError) {
        var body = body
        let view = body.readableBytesView.prefix(Limit.envelopeBytes)
        guard let end = view.firstIndex(of: 10),
            let line = body.readBytes(length: end - view.startIndex)
        else { throw .invalid("no envelope in the first line") }
        body.moveReaderIndex(forwardBy: 1)
        let json: JSON
        do {
            json = try JSON.parse(line)
        } catch {
            throw .invalid("the envelope is not JSON: \(error.what)")
        }
        let envelope = try SendRequest(request: json)
        guard let sender = envelope.from, let recipients = envelope.to else {
            throw .invalid("the envelope needs \"from\" and \"to\"")
        }
        guard !recipients.contains("") else { throw .invalid("a recipient is empty") }
        guard Self.hasCleanLines(body) else {
            throw .invalid("the message is empty, or a line does not end with CRLF")
        }
        self.init(sender: sender, recipients: recipients, content: body)
        try self.normalizeLineEnds()
    }

    /// No CR or LF alone, and the last line ends (RFC 5321 §2.3.8).
    private static func hasCleanLines(_ message: ByteBuffer) -> Bool {
        message.withUnsafeReadableBytes { bytes in
            var before: UInt8 = 0
            for byte in bytes {
                if (byte == 10) != (before == 13) { return false }
                before = byte
            }
            return before == 10
        }
    }

    mutating func set(meta: JSON) throws(APIError) {
        do { self.meta = try MessageMeta.text(of: meta) } catch { throw error.apiError }
    }

    /// Takes the key with or without the quotes of a structured field (RFC 8941 §3.3.3).
    static func key(_ text: String) throws(APIError) -> String {
        let isQuoted = text.count >= 2 && text.hasPrefix("\"") && text.hasSuffix("\"")
        let key = isQuoted ? String(text.dropFirst().dropLast()) : text
        guard (1...Limit.keyBytes).contains(key.utf8.count) else {
            throw .invalid("Idempotency-Key takes 1 … \(Limit.keyBytes) bytes")
        }
        return key
    }

    /// An idempotency key stands for the content in this form.
    mutating func normalizeLineEnds() throws(APIError) {
        var reader = ContentReader(maxBytes: .max, maxReceived: .max)
        var input = self.content
        self.content = reader.readChunk(&input, count: input.readableBytes) ?? ByteBuffer()
        if let rest = reader.finishChunks() { self.content.writeImmutableBuffer(rest) }
        guard let last = self.content.readableBytesView.last else {
            throw .invalid("the message is empty")
        }
        if last != 10 { self.content.writeString("\r\n") }
    }
}

extension MessageDraft {
    init(_ request: InjectionRequest) throws(APIError) {
        self.init()
        (self.from, self.returnPath) = (request.from ?? "", request.returnPath?.nilIfEmpty)
        (self.to, self.replyTo) = (request.to?.all ?? [], request.replyTo?.all ?? [])
        (self.cc, self.bcc) = (request.cc?.all ?? [], request.bcc?.all ?? [])
        (self.subject, self.text, self.html) = (request.subject, request.text, request.html)
        for member in request.headers?.all ?? [] {
            guard let value = member.value.asText else {
                throw .invalid("headers: the value of \(member.name.debugDescription) is no string")
            }
            self.headers.append((member.name, value))
        }
        for (index, given) in (request.attachments?.all ?? []).enumerated() {
            var file: DraftAttachment
            do {
                file = DraftAttachment(content: try Base64Text(given.content))
            } catch {
                throw .invalid(
                    "attachments[\(index)].content is not base64 at byte \(error.offset)")
            }
            (file.filename, file.contentType) = (given.filename, given.contentType)
            file.contentID = given.contentID?.nilIfEmpty
            self.attachments.append(file)
        }
        self.inlineShownFiles()
    }
}
