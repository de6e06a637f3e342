// MessageOutline.swift - what a person wants to see of a message: header, text, HTML, attachments.
//
// Takes     any bytes, in pieces of any size.
// Gives     the outline; or the decoded bytes of one part, as they come.
// Limits    `Limit`, whatever the size of the message. What is cut says so.
// Standard  RFC 2045 §6; RFC 2183 (Content-Disposition); RFC 2392 (cid:).

package import struct NIOCore.ByteBuffer

package struct MessageOutline: Sendable {
    package enum Limit {
        /// Of the text, and of the HTML.
        package static let textBytes = 1 << 20
        package static let headerBytes = 256 << 10
        package static let fields = 1000
        package static let attachments = 1000
        /// Of all pictures that the HTML can refer to.
        package static let pictureBytes = 2 << 20
        /// A later part does not continue the text or the HTML.
        static let joinedParts = 100
        /// Characters of a part's name, type or id.
        static let labelLength = 255
    }

    package struct Part: Sendable {
        /// Its place among all MIME parts; 0 is the message itself.
        package let number: Int
        package let type: String
        /// As the sender has stated it.
        package let name: String?
        /// Without its angle brackets.
        package let contentID: String?
        fileprivate let charset: String
        /// Without the transfer encoding.
        package fileprivate(set) var byteCount = 0
        /// The start of a text, or a whole picture. Otherwise empty.
        package fileprivate(set) var content: [UInt8] = []
        /// The text of the parts that this one continues.
        fileprivate var earlier = ""

        package var isCut: Bool { self.content.count < self.byteCount }
        package var text: String {
            self.earlier + Charset.text(self.content, from: self.meantCharset)
        }
        package var fileName: String { PartName.file(self.name, number: self.number, self.type) }

        /// HTML may state its charset only in a `meta` element.
        private var meantCharset: String {
            guard self.type == "text/html",
                ["", "us-ascii", "unknown-8bit"].contains(self.charset),
                String(validating: self.content, as: UTF8.self) == nil,
                case let start = self.content.prefix(1024).map(Syntax.lower),
                let label = start.firstRange(of: "charset=".utf8)
            else { return self.charset }
            let name = start[label.upperBound...].split { "\"' ;/>".utf8.contains($0) }.first
            return String(decoding: name ?? [], as: UTF8.self)
        }
    }

    package struct Found: Sendable {
        /// With encoded words decoded.
        package var fields: [(name: String, value: String)] = []
        package var isHeaderCut = false
        package var text: Part?
        package var html: Part?
        /// All other parts.
        package var attachments: [Part] = []
        package var unlistedAttachments = 0
        /// The part that is extracted, from the end of its header on.
        package var extracted: Part?
    }

    private var reader = MIMEReader(entersSigned: true, entersMessages: false)
    private var collector: Collector

    package init(extracting number: Int? = nil) { self.collector = Collector(wanted: number) }

    package var found: Found { self.collector.found }

    /// Returns the next bytes of the part that is extracted.
    @discardableResult
    package mutating func take(_ piece: ByteBuffer, isLast: Bool) -> [UInt8] {
        self.reader.take(piece) { self.collector.take($0, of: $1) }
        if isLast { self.reader.finish { self.collector.take($0, of: $1) } }
        defer { self.collector.output = [] }
        return self.collector.output
    }
}

extension MessageOutline {
    private struct Collector: Sendable {
        enum Role { case text, html, attachment }

        let wanted: Int?
        var found = Found()
        var output: [UInt8] = []
        /// What describes the current part, by the names of its fields.
        var described: [String: [UInt8]] = [:]
        var current: Part?
        var role = Role.attachment
        var decoder = TransferDecoder(.plain)
        /// Bytes of the current part that may still be held.
        var room = 0
        var headerRoom = Limit.headerBytes
        var pictureRoom = Limit.pictureBytes
        /// For the current part and those around it, by depth: whether it is multipart/mixed.
        var isMixed: [Int: Bool] = [:]

        mutating func take(_ event: MIMEReader.Event, of part: MIMEReader.Part) {
            switch event {
            case .field(let name, let bytes): self.note(name, bytes, isOfMessage: part.number == 0)
            case .headerBytes: if part.number == 0 { self.found.isHeaderCut = true }
            case .headerEnd: self.begin(part)
            case .text(let segment): if self.current != nil { self.add(self.decoder.take(segment)) }
            case .textEnd(let isAtBoundary):
                // What stands before the first part of a multipart is not meant to be seen.
                if part.hasParts { self.current = nil }
                self.add(self.decoder.finish(isAtBoundary: isAtBoundary))
                self.end()
            case .unclosed, .boundary: break
            }
        }

        private mutating func note(_ name: String, _ bytes: [UInt8], isOfMessage: Bool) {
            let written = bytes.prefix { $0 != UInt8(ascii: ":") }
            let value = bytes.dropFirst(written.count + 1).unfolded
            if ["content-type", "content-disposition", "content-id"].contains(name) {
                self.described[name] = self.described[name] ?? value
            }
            guard isOfMessage, self.wanted == nil else { return }
            guard bytes.count <= self.headerRoom, self.found.fields.count < Limit.fields else {
                self.found.isHeaderCut = true
                return
            }
            self.headerRoom -= bytes.count
            self.found.fields.append(
                (String(decoding: written.trimmed, as: UTF8.self), HeaderText.decoded(value)))
        }

        private mutating func begin(_ part: MIMEReader.Part) {
            defer { self.described = [:] }
            guard self.wanted == nil || self.wanted == part.number else { return }
            func label(_ text: String) -> String {
                let start = text.unicodeScalars.prefix(Limit.labelLength)
                return start.endIndex == text.endIndex ? text : String(Substring(start)) + "…"
            }
            let disposition = self.described["content-disposition"] ?? []
            let name =
                PartName.parameter("filename", of: disposition)
                ?? PartName.parameter("name", of: self.described["content-type"] ?? [])
            let id = self.described["content-id"]?.filter { !"<>".utf8.contains($0) }
            var type = part.type ?? (part.kind == .text ? "" : "message/rfc822")
            // A multipart whose parts cannot be found is shown as it is.
            if type.isEmpty || type.hasPrefix("multipart/") { type = "text/plain" }
            self.current = Part(
                number: part.number, type: label(type), name: name.map(label),
                contentID: id.map { label(String(decoding: $0, as: UTF8.self)) },
                charset: label(part.charset))
            self.decoder = TransferDecoder(part.encoding)
            if self.wanted != nil { self.found.extracted = self.current }
            let isAttached =
                name != nil || disposition.lazy.map(Syntax.lower).starts(with: "attachment".utf8)
            self.room = Limit.textBytes
            self.isMixed[part.depth] = part.type == "multipart/mixed"
            let last = type == "text/html" ? self.found.html : self.found.text
            // A picture may interrupt the text, and a mailing list adds its footer as a part.
            let continues =
                self.isMixed[part.depth - 1] == true && part.number <= Limit.joinedParts
                && last?.isCut == false
            if !isAttached, ["text/plain", "text/html"].contains(type), last == nil || continues {
                let earlier = last.map { $0.text + "\r\n" } ?? ""
                self.role = type == "text/html" ? .html : .text
                self.room = max(0, self.room - earlier.utf8.count)
                self.current?.earlier = earlier
            } else {
                self.role = .attachment
                let isPicture = type.hasPrefix("image/") || type == "application/octet-stream"
                self.room = id != nil && isPicture ? self.pictureRoom : 0
            }
        }

        private mutating func add(_ bytes: [UInt8]) {
            guard !bytes.isEmpty, self.current != nil else { return }
            guard self.wanted == nil else { return self.output.append(contentsOf: bytes) }
            let held = bytes.prefix(self.room)
            self.room -= held.count
            self.current?.byteCount += bytes.count
            self.current?.content += held
        }

        private mutating func end() {
            guard var part = self.current.take() else { return }
            if part.isCut, self.role != .attachment, ["", "utf-8"].contains(part.charset),
                let last = part.content.suffix(4).lastIndex(where: { $0 & 0xC0 != 0x80 })
            {
                // Half a character would make the whole text look like another charset.
                part.content.removeSubrange(last...)
            }
            switch self.role {
            case .text: self.found.text = part
            case .html: self.found.html = part
            case .attachment where self.found.attachments.count == Limit.attachments:
                self.found.unlistedAttachments += 1
            case .attachment:
                if part.isCut { part.content = [] }
                self.pictureRoom -= part.content.count
                self.found.attachments.append(part)
            }
        }
    }
}
