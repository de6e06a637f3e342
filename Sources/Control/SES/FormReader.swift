// FormReader.swift - reads a URL-encoded form or query into the tree that JSON would have.
//
// Takes     `A.B=x&L.member.1=y&L.member.2=z`, in any order.
// Gives     `{"A":{"B":"x"},"L":["y","z"]}`. A name that appears twice gives two members.
// Hot path  a whole message is one value, so values are decoded eight bytes a step.
// Standard  the URL Standard §5.1; the Smithy protocol awsQuery.

package import API
package import Primitives

package import struct NIOCore.ByteBuffer

package enum FormReader {
    package enum Limit {
        package static let parameters = 20_000
        package static let nameBytes = 100
    }

    private typealias Entry = (path: ArraySlice<Substring>, value: String)

    /// `+` is a space, and a `%` without two hexadecimal digits stands for itself.
    package static func parameters(_ form: ByteBuffer) throws(SESError) -> [Parameter] {
        try form.withUnsafeReadableBytes { bytes in
            Result { () throws(SESError) in try Self.parameters(bytes) }
        }.get()
    }

    private static func parameters(
        _ bytes: UnsafeRawBufferPointer
    ) throws(SESError) -> [Parameter] {
        guard !bytes.isEmpty else { return [] }
        // `unsafe`: no text grows by decoding, so each fits.
        let scratch = UnsafeMutableRawBufferPointer.allocate(byteCount: bytes.count, alignment: 8)
        defer { scratch.deallocate() }
        var (parameters, at, count) = ([Parameter](), 0, 0)
        while at < bytes.count {
            count += 1
            guard count <= Limit.parameters else {
                throw .invalid("the form has more than \(Limit.parameters) parameters")
            }
            let head = bytes[at...].prefix(Limit.nameBytes + 1)
                .prefix { $0 != UInt8(ascii: "=") && $0 != UInt8(ascii: "&") }
            guard head.count <= Limit.nameBytes else {
                throw .invalid("the body is no form: a name has over \(Limit.nameBytes) bytes")
            }
            let upToValue = UnsafeRawBufferPointer(rebasing: bytes[..<head.endIndex])
            let name = String(decoding: Self.decode(upToValue, &at, into: scratch), as: UTF8.self)
            if at < bytes.count, bytes[at] == UInt8(ascii: "=") { at += 1 }
            let decoded = Self.decode(bytes, &at, into: scratch)
            guard let value = String(validating: decoded, as: UTF8.self) else {
                throw .invalid("\(name.shown) is not UTF-8")
            }
            if !name.isEmpty || !value.isEmpty { parameters.append((name, value)) }
            at += 1
        }
        return parameters
    }

    /// Decodes from `position` up to the next `&` or the end, and moves `position` there.
    private static func decode(
        _ bytes: UnsafeRawBufferPointer, _ position: inout Int,
        into output: UnsafeMutableRawBufferPointer
    ) -> UnsafeBufferPointer<UInt8> {
        var (at, count) = (position, 0)
        while at < bytes.count {
            if at + 8 <= bytes.count {
                let word = bytes.loadUnaligned(fromByteOffset: at, as: UInt64.self)
                output.storeBytes(of: word, toByteOffset: count, as: UInt64.self)
                let plain = Self.plainBytes(UInt64(littleEndian: word))
                (at, count) = (at + plain, count + plain)
                if plain == 8 { continue }
            }
            var byte = bytes[at]
            if byte == UInt8(ascii: "&") { break }
            if byte == UInt8(ascii: "+") {
                byte = 0x20
            } else if byte == UInt8(ascii: "%"), at + 2 < bytes.count,
                let high = Self.digit(bytes[at + 1]), let low = Self.digit(bytes[at + 2])
            {
                byte = high << 4 | low
                at += 2
            }
            output[count] = byte
            (at, count) = (at + 1, count + 1)
        }
        position = at
        return UnsafeRawBufferPointer(rebasing: output[..<count]).bindMemory(to: UInt8.self)
    }

    /// How many bytes come before the first that is below `,`, as `%`, `&` and `+` are.
    private static func plainBytes(_ word: UInt64) -> Int {
        let below = (word &- 0x2C2C_2C2C_2C2C_2C2C) & ~word & 0x8080_8080_8080_8080
        // The lowest set bit is exact; higher ones may result from borrows.
        return below.trailingZeroBitCount / 8
    }

    private static func digit(_ byte: UInt8) -> UInt8? {
        if byte &- 0x30 < 10 { return byte - 0x30 }
        return (byte | 0x20) &- 0x61 < 6 ? (byte | 0x20) - 0x61 + 10 : nil
    }

    package static func tree(_ parameters: [Parameter]) throws(SESError) -> JSON {
        let entries = parameters.map {
            ($0.name.split(separator: ".", omittingEmptySubsequences: false)[...], $0.value)
        }
        return .object(try Self.members(entries, below: ""))
    }

    /// In the order of their first appearance.
    private static func members(
        _ entries: [Entry], below prefix: String
    ) throws(SESError) -> [JSON.Member] {
        var (members, names) = ([JSON.Member](), [Substring]())
        var groups: [Substring: [Entry]] = [:]
        for (path, value) in entries {
            guard let name = path.first else { unreachable("only paths that go on are grouped") }
            guard path.count > 1 else {
                members.append(JSON.Member(name: String(name), value: .text(value)))
                continue
            }
            if groups[name] == nil { names.append(name) }
            groups[name, default: []].append((path.dropFirst(), value))
        }
        for name in names {
            let place = prefix + name
            let inner = try Self.members(groups[name] ?? [], below: place + ".")
            let isList = inner.count == 1 && inner[0].name == "member"
            let value = isList ? try Self.list(inner[0].value, place) : .object(inner)
            members.append(JSON.Member(name: String(name), value: value))
        }
        return members
    }

    private static func list(_ numbered: JSON, _ place: String) throws(SESError) -> JSON {
        let fault = SESError.invalid("\(place.shown) takes each number once after `member.`")
        guard case .object(let members) = numbered else { throw fault }
        let items = members.compactMap { member in Int(member.name).map { ($0, member.value) } }
        guard Set(items.map(\.0)).count == members.count else { throw fault }
        return .list(items.sorted { $0.0 < $1.0 }.map(\.1))
    }
}
