// DNSMessage.swift - the wire format of DNS queries and responses.
//
// The C library reads messages (ns_parserr, ns_name_uncompress), c-ares writes questions. Both
// check lengths.
//
// Standard  RFC 1035 §4.1; RFC 2308 §5 (negative caching); RFC 6891 (EDNS).

import CAres
import Primitives

enum DNSType: Int32 {
    case a = 1
    case ns = 2
    case cname = 5
    case ptr = 12
    case mx = 15
    case txt = 16
    case aaaa = 28
    case tlsa = 52
}

enum DNSMessage {
    /// The EDNS buffer size, small enough to avoid IP fragmentation.
    private static let answerBytes: Int32 = 1232

    /// Builds a query. Returns nil if `name` is not a valid DNS name.
    ///
    /// - Parameter isPlain: without an OPT record; answers are shorter then, or come over TCP.
    static func question(_ name: String, _ type: DNSType, id: UInt16, isPlain: Bool) -> [UInt8]? {
        var buffer: UnsafeMutablePointer<UInt8>?
        var count: Int32 = 0
        let result = ares_create_query(
            name, Int32(ns_c_in.rawValue), type.rawValue, id, 1, &buffer, &count,
            isPlain ? 0 : Self.answerBytes)
        defer { ares_free_string(buffer) }
        guard result == posthouse_ares_success, let buffer else { return nil }
        return Array(UnsafeBufferPointer(start: buffer, count: Int(count)))
    }

    /// Builds a SERVFAIL response to a raw query.
    static func serverFailure(to question: [UInt8]) -> [UInt8] {
        var answer = question
        guard answer.count >= 4 else { return [] }
        answer[2] |= 0x80
        answer[3] = 0x80 | 2
        return answer
    }

    /// The response code; nil if the message is shorter than a header.
    static func code(of message: UnsafeRawBufferPointer) -> Int? {
        message.count >= 12 ? Int(message[3] & 0x0F) : nil
    }

    /// Reads what a server answered to a question for records of `type`.
    static func read(_ message: UnsafeRawBufferPointer, _ type: DNSType) -> DNSResult {
        var result = DNSResult()
        guard let code = Self.code(of: message), let start = message.baseAddress else {
            result.failure = DNSFailure(.server, "a DNS server's answer is no DNS message")
            return result
        }
        guard code == 0 || code == 3 else {
            result.failure = DNSFailure(.server, "DNS servers answer \(Self.name(of: code))")
            return result
        }
        var handle = ns_msg()
        let bytes = start.assumingMemoryBound(to: UInt8.self)
        guard ns_initparse(bytes, Int32(clamping: message.count), &handle) == 0 else {
            result.failure = DNSFailure(.server, "a DNS server's answer is malformed")
            return result
        }
        result.noDomain = code == 3
        let whole = UnsafeBufferPointer(start: bytes, count: message.count)
        var shortest: UInt32?
        var index: Int32 = 0
        var record = posthouse_record()
        while posthouse_record_at(&handle, ns_s_an, index, &record) != 0 {
            index += 1
            shortest = min(shortest ?? .max, record.ttl)
            if record.type == 5 {
                result.alias = Self.name(at: record.data, in: whole)
                result.target = result.alias
                if type == .cname, let alias = result.alias { result.texts.append(alias) }
            } else if record.type == type.rawValue {
                result.take(type, record, whole)
            }
        }
        result.lifetime = .seconds(Int64(shortest ?? 0))
        if result.isEmpty, let lifetime = Self.negativeLifetime(&handle) {
            // An SOA record shows that the server has followed all CNAMEs.
            result.alias = nil
            result.lifetime = lifetime
        }
        if !result.isEmpty || result.noDomain { result.alias = nil }
        return result
    }

    /// The negative-caching TTL from the response's SOA record.
    private static func negativeLifetime(_ handle: inout ns_msg) -> Duration? {
        var index: Int32 = 0
        var record = posthouse_record()
        while posthouse_record_at(&handle, ns_s_ns, index, &record) != 0 {
            index += 1
            guard record.type == 6, record.bytes >= 20, let data = record.data else { continue }
            let fields = UnsafeBufferPointer(start: data, count: Int(record.bytes))
            let least = fields.suffix(4).reduce(0) { $0 << 8 | UInt32($1) }
            return .seconds(Int64(min(record.ttl, least)))
        }
        return nil
    }

    /// A name in a message: lower case, without the final dot, "" for the root. Nil if it is
    /// malformed or holds what no host name has (dots, spaces, controls in labels).
    static func name(
        at data: UnsafePointer<UInt8>?, in message: UnsafeBufferPointer<UInt8>
    ) -> String? {
        guard let start = message.baseAddress, let data else { return nil }
        return withUnsafeTemporaryAllocation(of: CChar.self, capacity: 1025) { buffer in
            let end = start + message.count
            guard ns_name_uncompress(start, end, data, buffer.baseAddress, buffer.count) >= 0 else {
                return nil
            }
            var name: [UInt8] = []
            for character in buffer {
                if character == 0 { break }
                let byte = UInt8(bitPattern: character)
                guard (0x21...0x7E).contains(byte), byte != UInt8(ascii: "\\") else { return nil }
                name.append((0x41...0x5A).contains(byte) ? byte | 0x20 : byte)
            }
            return name == [UInt8(ascii: ".")] ? "" : String(decoding: name, as: UTF8.self)
        }
    }

    private static func name(of code: Int) -> String {
        switch code {
        case 1: "FORMERR"
        case 2: "SERVFAIL"
        case 4: "NOTIMP"
        case 5: "REFUSED"
        case _: "with code \(code)"
        }
    }
}

/// Checks on names before they are queried.
enum DNSName {
    /// 1 … 253 printable ASCII characters without escapes, no empty label but the last.
    static func canBeAsked(_ name: String) -> Bool {
        var bytes = Array(name.utf8)
        if bytes.last == UInt8(ascii: ".") { bytes.removeLast() }
        guard (1...253).contains(bytes.count) else { return false }
        var labelBytes = 0
        for byte in bytes {
            if byte == UInt8(ascii: ".") {
                guard labelBytes > 0 else { return false }
                labelBytes = 0
                continue
            }
            guard (0x21...0x7E).contains(byte), byte != UInt8(ascii: "\\") else { return false }
            labelBytes += 1
            guard labelBytes <= 63 else { return false }
        }
        return labelBytes > 0
    }

    /// `localhost` and its subdomains resolve to loopback without a query (RFC 6761 §6.3).
    static func isLocalhost(_ name: String) -> Bool {
        let name = name.lowercased()
        let bare = name.hasSuffix(".") ? String(name.dropLast()) : name
        return bare == "localhost" || bare.hasSuffix(".localhost")
    }
}
