// MilterPackets.swift - the bytes of the protocol, in both directions.
//
// Format    u32 length (big-endian, with the command byte), command byte, data. Texts end in NUL.
// Standard  libmilter/mfdef.h.

import Primitives
import SMTP

import struct NIOCore.ByteBuffer

extension ByteBuffer {
    /// - Parameter following: bytes of data that the caller sends after this buffer.
    mutating func writePacket(
        _ command: UInt8, following: Int = 0, _ data: (inout ByteBuffer) -> Void = { _ in }
    ) {
        let start = self.writerIndex
        self.writeMultipleIntegers(UInt32(0), command)
        data(&self)
        self.setInteger(UInt32(self.writerIndex - start - 4 + following), at: start)
    }

    /// The data of any event but a piece of the body.
    mutating func write(_ event: MilterEvent, leadingSpaces: Bool) {
        switch event {
        case .connect(let name, let address, let port):
            self.writeNullTerminatedString(name ?? address.map { "[\($0)]" } ?? "unknown")
            guard let address else {
                self.writeStaticString("U")
                return
            }
            self.writeMultipleIntegers(UInt8(ascii: address.isV4 ? "4" : "6"), port)
            self.writeNullTerminatedString(address.description)
        case .hello(let text), .unknown(let text): self.writeNullTerminatedString(text)
        case .sender(let address, let parameters), .recipient(let address, let parameters, _):
            self.writeStaticString("<")
            self.writeString(address)
            self.writeStaticString(">\0")
            for parameter in parameters { self.writeNullTerminatedString(parameter) }
        case .field(let field): field.show(leadingSpaces: leadingSpaces, into: &self)
        case .data, .endOfHeader, .body, .endOfMessage: break
        }
    }

    /// The bytes up to the next NUL.
    fileprivate mutating func readText() -> [UInt8]? {
        guard let end = self.readableBytesView.firstIndex(of: 0) else { return nil }
        defer { self.moveReaderIndex(forwardBy: 1) }
        return self.readBytes(length: end - self.readerIndex)
    }
}

extension MilterVerdict {
    /// Nil: the packet is not a verdict.
    init?(_ code: UInt8, _ data: ByteBuffer) throws(MilterFault) {
        switch Unicode.Scalar(code) {
        case "c", "s": self = .proceed
        case "a": self = .accept
        case "d": self = .discard
        case "r": self = .refuse(Self.rejected)
        case "t": self = .refuse(Self.deferred)
        case "4", "f": self = .refuse(Self.closing)
        case "y":
            guard let reply = Self.reply(data) else { throw .malformed(code) }
            self = .refuse(reply)
            return
        case _: return nil
        }
        guard data.readableBytes == 0 else { throw .malformed(code) }
    }

    /// A 4yz or 5yz reply. Filters double each `%`, since sendmail takes the text for a format.
    private static func reply(_ data: ByteBuffer) -> Reply? {
        var text = ByteBuffer()
        var isEscaped = false
        for byte in data.readableBytesView.prefix(while: { $0 != 0 }) {
            isEscaped = !isEscaped && byte == UInt8(ascii: "%")
            if !isEscaped { text.writeInteger(byte) }
        }
        text.writeStaticString("\r\n")
        var parser = ReplyParser()
        guard case .reply(let reply) = parser.next(from: &text),
            reply.isTransient || reply.isPermanent
        else { return nil }
        return reply
    }
}

extension MilterChange {
    /// Nil: the packet is not a change.
    init?(_ code: UInt8, _ data: ByteBuffer, leadingSpaces: Bool) throws(MilterFault) {
        var data = data
        let change: MilterChange?
        switch Unicode.Scalar(code) {
        case "h", "i", "m": change = Self.ofHeader(code, &data, leadingSpaces: leadingSpaces)
        case "b": change = .body(data)
        case "q":
            change = data.readText().map {
                .quarantine(reason: String(decoding: $0, as: UTF8.self))
            }
        case "e":
            guard case .mail(let command)? = Self.command("MAIL FROM:", &data) else {
                throw .malformed(code)
            }
            change = .sender(command)
        case "+", "2", "-":
            guard case .recipient(let command)? = Self.command("RCPT TO:", &data) else {
                throw .malformed(code)
            }
            let recipient = Recipient(
                address: command.path.address, notify: command.notify, orcpt: command.orcpt)
            let deletes = code == UInt8(ascii: "-")
            change = deletes ? .deleteRecipient(recipient.address) : .addRecipient(recipient)
        case _: return nil
        }
        guard let change else { throw .malformed(code) }
        self = change
    }

    private static func ofHeader(
        _ code: UInt8, _ data: inout ByteBuffer, leadingSpaces: Bool
    ) -> MilterChange? {
        let isAdded = code == UInt8(ascii: "h")
        guard let index = isAdded ? 0 : data.readInteger(as: UInt32.self),
            let name = data.readText(), let value = data.readText(),
            let field = HeaderField(name: name, value: leadingSpaces ? value : [0x20] + value)
        else { return nil }
        if isAdded { return .addField(field) }
        if code == UInt8(ascii: "i") { return .insertField(field, position: Int(index)) }
        let number = max(1, Int(index))
        guard value.isEmpty else { return .replaceField(field, number: number) }
        return .deleteField(name: String(decoding: name, as: UTF8.self), number: number)
    }

    /// Reads an address and its optional parameters by the grammar of the SMTP command. Parameters
    /// that the grammar refuses are left out, as Postfix does.
    private static func command(_ verb: String, _ data: inout ByteBuffer) -> ServerCommand? {
        guard var address = data.readText(), address.count <= CommandParser.Limit.lineBytes
        else { return nil }
        if address.first != UInt8(ascii: "<") { address = Array("<".utf8) + address + ">".utf8 }
        let line = Array(verb.utf8) + address
        for parameters in [data.readText() ?? [], [], Array("SMTPUTF8".utf8)] {
            let command = (line + [0x20] + parameters).withUnsafeBytes(CommandParser.parse)
            if case .refused = command { continue }
            return command
        }
        return nil
    }
}
