// RawMessage.swift - what the header of a whole message tells SES, and the message without that.
//
// Gives     content without Bcc and Return-Path. Admission reads the X-SES- fields.

import Primitives
import SMTP

import struct NIOCore.ByteBuffer

struct RawMessage {
    enum Limit {
        static let headerBytes = 1 << 20
    }

    private let bytes: [UInt8]
    private let fields: [HeaderFields.Field]

    init(reading members: inout Members) throws(SESError) {
        let bytes = try members.base64("Data").bytes
        guard !bytes.isEmpty else { throw .invalid("the raw message is empty") }
        // With room for one more line, so that a name that is cut does not pass for the body.
        let fields = HeaderFields(bytes, 0..<min(bytes.count, Limit.headerBytes + 1000)).fields
        guard fields.last?.range.upperBound ?? 0 <= Limit.headerBytes else {
            throw .invalid("the raw message's header has more than \(Limit.headerBytes) bytes")
        }
        (self.bytes, self.fields) = (bytes, fields)
    }

    /// The values of all fields with this name, which is in lower case.
    private func values(_ name: String) -> [ArraySlice<UInt8>] {
        self.fields.filter { $0.name == name }
            .map { self.bytes[$0.valueStart..<$0.range.upperBound] }
    }

    func has(_ name: String) -> Bool { self.fields.contains { $0.name == name } }

    func addresses(in name: String) throws(SESError) -> [String] {
        var addresses: [String] = []
        for list in self.values(name.lowercased()).map(RecipientList.init) {
            let bare = list.addresses.first { !$0.utf8.contains(UInt8(ascii: "@")) }
            if let text = list.mistyped.first ?? bare {
                throw .invalid("the raw message's \(name): \(text.shown) is not an address")
            }
            addresses += list.addresses
        }
        return addresses
    }

    /// `from` and `replyTo` are whole fields, or empty. `replyTo` replaces the message's own.
    func content(from: [UInt8], replyTo: [UInt8]) -> ByteBuffer {
        var content = ByteBuffer()
        content.reserveCapacity(from.count + replyTo.count + self.bytes.count)
        content.writeBytes(from + replyTo)
        self.bytes.withUnsafeBytes { all in
            var done = 0
            for field in self.fields
            where Self.isRemoved(field.name) || !replyTo.isEmpty && field.name == "reply-to" {
                content.writeBytes(
                    UnsafeRawBufferPointer(rebasing: all[done..<field.range.lowerBound]))
                done = field.range.upperBound
            }
            content.writeBytes(UnsafeRawBufferPointer(rebasing: all[done...]))
        }
        return content
    }

    private static func isRemoved(_ name: String) -> Bool {
        name == "bcc" || name == "return-path"
    }
}
