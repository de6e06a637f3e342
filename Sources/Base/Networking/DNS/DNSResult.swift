// DNSResult.swift - converts responses of servers and libunbound into lookup results.
//
// Standard  RFC 1035 §3.3.9 (MX), §3.4.1 (A), RFC 3596 §2.2 (AAAA), RFC 7505 §3 (null MX).

import CAres
import CUnbound
import Primitives

/// What is known of one name and one type.
struct DNSResult {
    var failure: DNSFailure?
    var noDomain = false
    var secure = false
    /// The validator has found that the zone is not signed.
    var isUnsigned = false
    var lifetime = Duration.zero
    var exchangers: [MXRecord] = []
    var hasNullMX = false
    var addresses: [IPAddress] = []
    /// TXT records, or the names of PTR records.
    var texts: [String] = []
    /// The target of an unresolved CNAME, to be queried next.
    var alias: String?
    /// The target of the answer's last CNAME.
    var target: String?
    var tlsa: [[UInt8]] = []

    var isEmpty: Bool {
        self.exchangers.isEmpty && !self.hasNullMX && self.addresses.isEmpty && self.texts.isEmpty
            && self.tlsa.isEmpty
    }

    init() {}

    init(failure: DNSFailure) { self.failure = failure }

    /// Converts a libunbound result.
    init(_ type: DNSType, _ error: Int32, _ result: UnsafeMutablePointer<ub_result>?) {
        guard error == UB_NOERROR.rawValue, let result = result?.pointee else {
            let text = ub_strerror(error).map { String(cString: $0) } ?? "error \(error)"
            self.failure = DNSFailure(.server, "DNS question failed: \(text)")
            return
        }
        if result.bogus != 0 {
            let why = result.why_bogus.map { String(cString: $0) } ?? "validation failure"
            self.failure = DNSFailure(.bogus, "DNS answer is not genuine: \(why)")
            return
        }
        self = DNSMessage.read(
            UnsafeRawBufferPointer(start: result.answer_packet, count: Int(result.answer_len)),
            type)
        // libunbound has followed all CNAMEs.
        self.alias = nil
        self.secure = result.secure != 0
        self.isUnsigned = !self.secure
    }

    /// Adds one record; one that is malformed is left out.
    mutating func take(
        _ type: DNSType, _ record: posthouse_record, _ message: UnsafeBufferPointer<UInt8>
    ) {
        let bytes = UnsafeRawBufferPointer(start: record.data, count: Int(record.bytes))
        switch type {
        case .ns, .cname: return
        case .tlsa: self.tlsa.append(Array(bytes))
        case .ptr:
            if let name = DNSMessage.name(at: record.data, in: message) { self.texts.append(name) }
        case .txt:
            var (text, rest) = ([UInt8](), bytes[...])
            while let count = rest.popFirst() {
                guard rest.count >= count else { return }
                text += rest.prefix(Int(count))
                rest = rest.dropFirst(Int(count))
            }
            self.texts.append(String(decoding: text, as: UTF8.self))
        case .a:
            guard bytes.count == 4 else { return }
            let word = bytes.loadUnaligned(as: UInt32.self)
            self.addresses.append(IPAddress(v4: UInt32(bigEndian: word)))
        case .aaaa:
            guard bytes.count == 16 else { return }
            let high = bytes.loadUnaligned(as: UInt64.self)
            let low = bytes.loadUnaligned(fromByteOffset: 8, as: UInt64.self)
            self.addresses.append(IPAddress(v6: UInt64(bigEndian: high), UInt64(bigEndian: low)))
        case .mx:
            guard bytes.count >= 3, let data = record.data,
                let host = DNSMessage.name(at: data + 2, in: message)
            else { return }
            if host.isEmpty {
                self.hasNullMX = true
            } else {
                let preference = UInt16(bytes[0]) << 8 | UInt16(bytes[1])
                self.exchangers.append(MXRecord(preference: preference, host: host))
            }
        }
    }

    /// A null MX next to other MX records is a zone error and is ignored (RFC 7505 §3).
    static func mx(_ result: DNSResult) -> Answer {
        if let failure = result.failure { return .mx(.failed(failure), lifetime: nil) }
        if !result.exchangers.isEmpty {
            let answer = MXAnswer.records(result.exchangers, secure: result.secure)
            return .mx(answer, lifetime: Self.usable(result.lifetime))
        }
        let lifetime = Self.usable(min(result.lifetime, Resolver.Limits.denialMemory))
        if result.hasNullMX { return .mx(.null, lifetime: lifetime) }
        return .mx(result.noDomain ? .noDomain : .noRecords, lifetime: lifetime)
    }

    /// Merges the results of one or both address families. One family's addresses are used even if
    /// the other failed. A negative answer requires both to agree.
    static func addresses(_ results: [DNSResult]) -> Answer {
        let all = results.flatMap(\.addresses)
        let sorted = all.filter { !$0.isV4 } + all.filter(\.isV4)
        let failure = results.lazy.compactMap(\.failure).first
        let shortest = results.filter { $0.failure == nil }.map(\.lifetime).min() ?? .zero
        if !sorted.isEmpty {
            let secure = failure == nil && results.allSatisfy(\.secure)
            let longest = failure == nil ? shortest : min(shortest, Resolver.Limits.halfMemory)
            return .addresses(
                .addresses(sorted, secure: secure), lifetime: Self.usable(longest))
        }
        if let failure { return .addresses(.failed(failure), lifetime: nil) }
        let noDomain = results.contains(where: \.noDomain)
        let lifetime = Self.usable(min(shortest, Resolver.Limits.denialMemory))
        return .addresses(noDomain ? .noDomain : .noRecords, lifetime: lifetime)
    }

    static func proof(_ result: DNSResult) -> Answer {
        if let failure = result.failure { return .proof(.failure(failure)) }
        return .proof(
            .success(Proof(isSecure: result.secure, target: result.target, tlsa: result.tlsa)))
    }

    /// `results`: what each server said, for each type that was asked for.
    static func absence(_ results: [(server: DNSServerAddress, result: DNSResult)]) -> Answer {
        for (server, result) in results {
            if let failure = result.failure {
                let why = "the DNS server \(server) does not say so: \(failure.reason)"
                return .absence(.disputed(why))
            }
            if !result.isEmpty { return .absence(.disputed("the DNS server \(server) knows it")) }
        }
        return .absence(.agreed)
    }

    static func usable(_ lifetime: Duration) -> Duration? {
        lifetime > .zero ? min(lifetime, Resolver.Limits.longestMemory) : nil
    }
}
