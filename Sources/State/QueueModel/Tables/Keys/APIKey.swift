// APIKey.swift - the table of the keys with which people and programs use the HTTP interface.
//
// Order     a key is made once and revoked once. Its id is never used again.
// Why       a key that has ended stays for `tombstoneLifetime`. A node without a leader can then
//           tell it from a key that it has not heard of yet. A key that the settings have
//           declared stays forever, because an old settings file may still have its revoked token.
// See       Docs/Internals/Access.md.

package import Primitives
package import SMTP
package import Tables

package struct APIKey: Hashable, Sendable {
    package static let nameBytesMax = 100
    package static let lifetimes = Duration.seconds(1)...Duration.seconds(36_500 * 86_400)
    /// Rows of one account; and those that it can make itself, however full the table is.
    package static let perAccount = 100, assuredPerAccount = 4
    package static let networksMax = 32
    private static let formerAccount = "(deleted)"
    private static let tombstoneLifetime = Duration.seconds(30 * 86_400)

    package enum State: String, Sendable { case active, expired, revoked, disabled }

    package let id: String
    package let name: String
    /// A text, so that a node gives no rights to a role of a later release.
    package let role: String
    /// Empty: the operator's.
    package private(set) var account: String
    /// Its mail is accepted and has events, but is not sent.
    package let isTest: Bool
    /// For its messages that state none. From `FeatureLevel.streams`.
    package let stream: StreamMark?
    /// The networks from which the key may be used. An empty list permits all networks. From
    /// `FeatureLevel.stolenKeys`.
    package private(set) var networks: [AddressRange] = []
    /// SHA-256 of the secret. It needs no salt, since the secret is long and random.
    package let hash: [UInt8]
    /// For signatures, which a hash cannot check. Nil once the key is revoked or declared.
    package private(set) var secret: Sealed?
    package let createdAt: WallTime
    package let createdBy: String
    package let lifetime: Duration?
    package private(set) var revokedAt: WallTime?
    package var provenance = Provenance.command
    /// When the row is removed.
    package private(set) var expiry: QueueTime?

    package init(
        id: String, name: String, role: String, hash: [UInt8], secret: Sealed?, createdAt: WallTime,
        createdBy: String, lifetime: Duration?, account: String = "", isTest: Bool = false,
        stream: StreamMark? = nil, networks: [AddressRange] = []
    ) {
        self.networks = networks
        self.stream = stream
        (self.account, self.isTest) = (account, isTest)
        (self.id, self.name, self.role, self.hash, self.secret) = (id, name, role, hash, secret)
        (self.createdAt, self.createdBy, self.lifetime) = (createdAt, createdBy, lifetime)
    }

    package var expiresAt: WallTime? { self.lifetime.map { self.createdAt + $0 } }

    /// The key is revoked or disabled, which needs no clock to tell.
    package var isWithdrawn: Bool { self.revokedAt != nil || self.provenance == .undeclared }

    package func state(at now: WallTime) -> State {
        if self.revokedAt != nil { return .revoked }
        if self.provenance == .undeclared { return .disabled }
        return self.expiresAt.map { now < $0 } ?? true ? .active : .expired
    }

    package func limited(to networks: [AddressRange]) -> Self {
        var key = self
        key.networks = networks
        return key
    }

    /// - Parameter leavingAccount: a later account of the name must not find it among its own.
    package func revoked(at time: WallTime, leavingAccount: Bool = false) -> Self {
        var key = self
        (key.revokedAt, key.secret) = (self.revokedAt ?? time, nil)
        if leavingAccount { key.account = Self.formerAccount }
        return key
    }
}

extension APIKey: SealedRow {
    package static let table = Table(
        id: 20, name: "keys", level: FeatureLevel.tables, rowsMax: 100_000,
        kind: .resident(bytesMax: 64 << 20), expires: true, backup: .included)

    package var key: RowKey { RowKey(self.id) }

    package var secrets: [Sealed] { self.secret.map { [$0] } ?? [] }

    package var lossNotice: String {
        "the secret of the key \(self.name): its token still works, but to sign requests with it, "
            + "replace it (posthouse key create; posthouse key revoke \(self.id))"
    }

    /// Keys that are made and revoked in great numbers must not fill the table.
    package var evictionOrder: QueueTime? { self.revokedAt == nil ? nil : self.expiry }

    package func stored(over old: Self?, in entry: EntryStamp) -> Self? {
        var row = self
        if let old, old.revokedAt != nil,
            self.revokedAt == nil || self.account != Self.formerAccount
        {
            // The declaration of a revoked token only makes its row permanent.
            guard old.provenance == .command, self.provenance != .command else { return nil }
            row = old
            row.provenance = self.provenance
        }
        // A revocation may have read the row before it was declared.
        if row.provenance == .command { row.provenance = old?.provenance ?? .command }
        guard row.provenance == .command else {
            row.expiry = nil
            return row
        }
        let rest = self.revokedAt == nil ? self.lifetime : .zero
        row.expiry = rest.map { entry.time + $0 + Self.tombstoneLifetime }
        // New networks do not make the key younger. No row below level 6 has networks.
        if let old, self.revokedAt == nil, old.networks != self.networks { row.expiry = old.expiry }
        return row
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(self.name)
        writer.string(self.role)
        writer.string(self.account)
        writer.varint((self.stream?.rawValue ?? 0) << 1 | (self.isTest ? 1 : 0))
        writer.blob(self.hash)
        writer.optional(self.secret) { $1.encode(into: &$0) }
        writer.wallTime(self.createdAt)
        writer.string(self.createdBy)
        writer.optional(self.lifetime) { $0.varint(UInt64($1.inMilliseconds)) }
        writer.optional(self.revokedAt) { $0.varint(UInt64(max(0, $1.milliseconds))) }
        writer.optional(self.expiry) { $0.time($1) }
        // A program without this feature cannot decode the row, and so cannot ignore the limit.
        guard !self.networks.isEmpty || self.provenance != .command else { return }
        writer.varint(self.networks.count)
        for network in self.networks { writer.string(network.description) }
        if self.provenance != .command { writer.u8(self.provenance.rawValue) }
    }

    package init(key: inout KeyReader, from reader: inout ByteReader) throws(CodecError) {
        func milliseconds(_ reader: inout ByteReader) throws(CodecError) -> Int64 {
            Int64(try reader.count(atMost: 1 << 50))
        }
        self.id = try key.text()
        self.name = try reader.string(atMost: Self.nameBytesMax)
        self.role = try reader.string(atMost: 32)
        self.account = try reader.string(atMost: 255)
        let bits = try reader.count(atMost: 5)
        self.isTest = bits & 1 != 0
        self.stream = StreamMark(rawValue: UInt64(bits >> 1))
        self.hash = try reader.blob(atMost: 32)
        self.secret = try reader.optional(Sealed.init(from:))
        self.createdAt = WallTime(milliseconds: try milliseconds(&reader))
        self.createdBy = try reader.string(atMost: 1000)
        self.lifetime = try reader.optional(milliseconds).map { .milliseconds($0) }
        self.revokedAt = try reader.optional(milliseconds).map { WallTime(milliseconds: $0) }
        self.expiry = try reader.optional { r throws(CodecError) in try r.time() }
        guard reader.remaining > 0 else { return }
        for _ in 0..<(try reader.count(atMost: Self.networksMax)) {
            guard let network = AddressRange(try reader.string(atMost: 64)) else {
                throw .outOfRange("network of a key")
            }
            self.networks.append(network)
        }
        if reader.remaining > 0 { self.provenance = try reader.tag("provenance") }
    }
}
