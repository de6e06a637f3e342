// RequestBodies.swift - reads the body of a request; the only place that does.
//
// Limits    the route's own for one body; UploadTable for all bodies together.
// Order     call it after everything that the header alone decides, so that a client that waits for
//           `100 Continue` gets a refusal instead (RFC 9110 §10.1.1).

package import API
import HTTPTypes
import Hummingbird
import HummingbirdCore
package import NIOCore
package import Primitives

/// How a body is decoded. The value tells how often the body is in memory at the worst moment.
package enum BodyForm: Int, Sendable {
    /// A message, and its copy with corrected line ends.
    case raw = 2
    /// The JSON text, a string while its escapes are removed, and that string.
    case json = 3
    /// A signed request keeps its text while the message in it is decoded and rewritten.
    case signed = 4

    /// Quoted-printable triples a text that is not in ASCII. A sample of the bytes shows such text.
    fileprivate func copies(of body: ByteBuffer) -> Int {
        guard self != .raw, body.readableBytes > UploadLimit.smallBodyBytes else {
            return self.rawValue
        }
        let samples = 256
        let expanding = body.withUnsafeReadableBytes { bytes in
            let step = (bytes.count / samples - 1) | 1
            return (0..<samples).count { bytes[$0 * step] >= 0x80 }
        }
        return self.rawValue + (3 * expanding + samples / 2) / samples
    }
}

extension Call {
    /// A longer body gets its whole buffer at once. Untouched pages cost nothing, but the allocator
    /// keeps outgrown buffers for a while.
    private static var doublingBytesMax: Int { 1 << 20 }
    /// Bytes of a JSON body, at most, unless its route names a limit.
    private static var jsonBytesLimit: Int { 1 << 20 }

    /// - Parameter mayBeLeftOut: an empty body of any type then counts as `{}`.
    package func json(limit: Int? = nil, mayBeLeftOut: Bool = false) async throws(APIError) -> JSON
    {
        if !mayBeLeftOut { try self.require(type: "application/json") }
        let body = try await self.body(limit: limit ?? Self.jsonBytesLimit)
        if mayBeLeftOut, body.readableBytes == 0 { return .object([]) }
        try self.require(type: "application/json")
        do {
            let json = try JSON.parse(Array(body.withoutByteOrderMark.readableBytesView))
            // An endpoint that has no dry run refuses this member.
            if json["dry_run"]?.asFlag == true { self.changedNothing() }
            return json
        } catch {
            throw .invalid("the body is not JSON: \(error.what) at byte \(error.offset)")
        }
    }

    package func body(
        type: String, limit: Int, as form: BodyForm = .json
    ) async throws(APIError) -> ByteBuffer {
        try self.require(type: type)
        return try await self.body(limit: limit, as: form)
    }

    package func require(type: String) throws(APIError) {
        // Against CSRF: a web page can post forms without a preflight, but not these types.
        guard self.headers[.contentType]?.hasPrefix(type) == true else {
            throw .invalid("the Content-Type must be \(type)")
        }
    }

    /// The body counts as upload memory until the request is answered.
    package func body(limit: Int, as form: BodyForm = .json) async throws(APIError) -> ByteBuffer {
        let length = self.headers[.contentLength].flatMap { UInt64($0) }.map { Int(clamping: $0) }
        if let length, length > limit { throw .tooLarge(limit: limit) }
        if let body = self.signedBody {
            guard body.readableBytes <= limit else { throw .tooLarge(limit: limit) }
            return body
        }
        try self.refuseCompression()
        let largest = self.port.uploads.largestBody(copies: form.rawValue)
        if let length, length > largest { throw .tooLargeForMemory(limit: largest) }
        if self.headers[.expect]?.lowercased() == "100-continue" {
            self.context.channel.triggerUserOutboundEvent(
                RequestProgress.Order.inviteBody, promise: nil)
        }
        var body = ByteBuffer()
        do {
            for try await piece in self.request.body {
                let size = body.readableBytes + piece.readableBytes
                guard size <= limit else { throw APIError.tooLarge(limit: limit) }
                try self.count(piece.readableBytes, of: size, copies: form.rawValue, isLast: false)
                if size > Self.doublingBytesMax {
                    body.reserveCapacity(length ?? min(limit, largest))
                }
                body.writeImmutableBuffer(piece)
            }
        } catch {
            throw error as? APIError ?? .invalid("the body cannot be read")
        }
        try self.count(0, of: body.readableBytes, copies: form.copies(of: body), isLast: true)
        try self.checkKey()
        return body
    }

    /// For a message that the request holds in memory without having brought it.
    package func countAsUpload(_ bytes: Int) throws(APIError) {
        try self.count(bytes, of: bytes, copies: BodyForm.raw.rawValue, isLast: true)
    }

    /// Undoes `countAsUpload` before the request ends.
    package func releaseUpload(_ bytes: Int) {
        self.port.uploads.release(bytes, copies: BodyForm.raw.rawValue, on: self.uploadConnection)
    }

    /// Different names for the request's account and for its platform, if it has one. All
    /// operators have the same name.
    package var sharingOwners: [String] {
        let account = "account \(self.account ?? "")"
        return self.platformOfShare.map { [account, "platform \($0)"] } ?? [account]
    }

    var uploadConnection: UploadMemory.Connection {
        .init(id: ObjectIdentifier(self.context.channel), clients: self.port.clients)
    }

    /// - Parameter size: the bytes of the body, with the new ones.
    private func count(_ bytes: Int, of size: Int, copies: Int, isLast: Bool) throws(APIError) {
        if size > UploadLimit.smallBodyBytes {
            let largest = self.port.uploads.largestBody(copies: copies)
            guard size <= largest else { throw .tooLargeForMemory(limit: largest) }
        }
        let piece = UploadMemory.Piece(
            bytes: bytes, copies: copies, isLast: isLast, account: self.caller.share,
            platform: self.platformOfShare)
        // An evicted client has been told to try again, so its request must have no effect.
        guard !isLast || self.port.clients.isOpen(self.context.channel) else { throw .lackOfMemory }
        if self.port.uploads.add(piece, size: size, on: self.uploadConnection) { return }
        self.node.noteShortage(of: "memory for HTTP uploads") { self.port.uploads.largestOwners }
        throw .lackOfMemory
    }

    /// Other values pass, since some clients name their character set in this field.
    private func refuseCompression() throws(APIError) {
        let codings = (self.headers[.contentEncoding] ?? "").lowercased()
            .split { $0 == "," || $0.isWhitespace }
        let known = ["gzip", "x-gzip", "deflate", "br", "zstd", "compress", "x-compress"]
        guard let coding = codings.first(where: { known.contains(String($0)) }) else { return }
        throw .invalid("the Content-Encoding \(coding) is not supported; send the body as it is")
    }

    /// For a request that may keep its connection for long.
    package func refuseIfCrowded() throws(APIError) {
        guard self.port.clients.isCrowded(for: self.caller.share, of: self.platformOfShare) else {
            return
        }
        self.node.noteShortage(of: "HTTP connections") { self.port.clients.largestOwners }
        throw APIError(.busy, "too many requests are in progress; try again")
    }
}

extension APIError {
    /// The request would fit into an idle node.
    fileprivate static var lackOfMemory: Self {
        Self(.busy, "the queue or other uploads occupy this node's memory; try again")
    }

    fileprivate static func tooLargeForMemory(limit: Int) -> Self {
        Self(
            .tooLarge,
            "more than the \(limit) bytes that fit into this node's memory; give the node more "
                + "memory, or send less in one request; a large message can also go by SMTP")
    }
}

extension ByteBuffer {
    /// Windows tools put one in front of JSON, and a reader may ignore it (RFC 8259 §8.1).
    package var withoutByteOrderMark: ByteBuffer {
        var rest = self
        if rest.readableBytesView.starts(with: [0xEF, 0xBB, 0xBF]) {
            rest.moveReaderIndex(forwardBy: 3)
        }
        return rest
    }
}
