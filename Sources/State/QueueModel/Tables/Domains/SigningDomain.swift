// SigningDomain.swift - the table of domains whose DKIM keys the cluster keeps.
//
// Format    the keys, and then the retired ones, each list behind its count. Times are wall times
//           in ms. Then `dmarc`, in an account's row; and `returnRecord`, if it is known.
//           A row that the settings have declared always has `returnRecord`, and then three more.
//           Only `secret` is sealed: all else is meant for the DNS.
// See       DKIM/Rotation.swift (how a row changes); Docs/Internals/Secrets.md#dkim.

package import Primitives
package import Tables

package struct SigningDomain: Equatable, Sendable {
    /// `keys` and `retired` may each have this many entries.
    package static let keysMax = 16

    /// What the DNS had at a key's name. The raw values are stored.
    package enum Record: UInt8, Sendable {
        case unknown, fits, missing, differs
    }

    package struct Key: Equatable, Sendable {
        package var selector: String
        /// The raw value of `PublicKey.Kind`, plus 128 for a spare copy (DKIM/KeySubmission.swift).
        package var kind: UInt8
        package var publicKey: [UInt8]
        /// The private key, as PKCS #8 in DER.
        package var secret: Sealed
        package var created: WallTime
        /// A rotation has made it, and has not switched to it yet. It does not sign.
        package var isNext = false
        /// An operator has said that it may sign, whatever the DNS has.
        package var isVouched = false
        /// In an account's row, it ends when the record has been gone for the grace time.
        package var hasFitted = false
        /// The last answer of the DNS, and since when it is given.
        package var record = Record.unknown
        package var since: WallTime

        package init(
            selector: String, kind: UInt8, publicKey: [UInt8], secret: Sealed, created: WallTime
        ) {
            (self.selector, self.kind, self.publicKey) = (selector, kind, publicKey)
            (self.secret, self.created, self.since) = (secret, created, created)
        }
    }

    /// A key that signs no more, and whose record mail in transit may still need.
    package struct Retired: Equatable, Sendable {
        package var selector: String
        package var since: WallTime

        package init(selector: String, since: WallTime) {
            (self.selector, self.since) = (selector, since)
        }
    }

    /// Whose mail the keys sign. Empty: the operator's keys. See also `Platform.owner`.
    package var account: String
    /// In lower case and A-labels.
    package var name: String
    /// The keys from files, and then those from commands, each with the newest first.
    package var keys: [Key] = []
    package var retired: [Retired] = []
    /// Whether the domain or its organization has a DMARC record. Kept for accounts only.
    package var dmarc = Record.unknown
    /// Whether its own return domain leads to this cluster.
    package var returnRecord = Record.unknown
    package var provenance = Provenance.command
    /// A digest of the key and the selector that the settings have last declared.
    package var declaredDigest: [UInt8] = []
    /// The settings have vouched for the key.
    package var isDeclaredVerified = false

    /// The account may send no new mail from the domain. The operator's domain goes on signing.
    package var isDisabled: Bool { self.provenance == .undeclared && !self.account.isEmpty }

    package init(_ name: String, account: String = "") {
        (self.name, self.account) = (name, account)
    }
}

extension SigningDomain: SealedRow {
    package static let table = Table(
        id: 24, name: "domains", level: FeatureLevel.domains, rowsMax: 400_000,
        kind: .resident(bytesMax: 2 << 30), backup: .included)

    package static func key(_ name: String, account: String = "") -> RowKey {
        RowKey(account, name)
    }

    package var key: RowKey { Self.key(self.name, account: self.account) }

    package var secrets: [Sealed] { self.keys.map(\.secret) }

    package var lossNotice: String {
        "the DKIM key of \(self.name), whose mail waits: posthouse domain add \(self.name) "
            + (self.account.isEmpty ? "" : "--account \(self.account) ")
            + "[--key FILE --selector \(self.keys.last?.selector ?? "NAME")]"
    }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(self.keys.count)
        for key in self.keys {
            writer.string(key.selector)
            writer.u8(key.kind)
            writer.blob(key.publicKey)
            key.secret.encode(into: &writer)
            for flag in [key.isNext, key.isVouched, key.hasFitted] { writer.bool(flag) }
            writer.u8(key.record.rawValue)
            for time in [key.created, key.since] { writer.u64(UInt64(time.milliseconds)) }
        }
        writer.varint(self.retired.count)
        for key in self.retired {
            writer.string(key.selector)
            writer.u64(UInt64(key.since.milliseconds))
        }
        if !self.account.isEmpty { writer.u8(self.dmarc.rawValue) }
        guard self.returnRecord != .unknown || self.provenance != .command else { return }
        writer.u8(self.returnRecord.rawValue)
        guard self.provenance != .command else { return }
        writer.u8(self.provenance.rawValue)
        writer.blob(self.declaredDigest)
        writer.bool(self.isDeclaredVerified)
    }

    package init(key: inout KeyReader, from reader: inout ByteReader) throws(CodecError) {
        let account = try key.text()
        self.init(try key.text(), account: account)
        for _ in 0..<(try reader.count(atMost: Self.keysMax)) {
            var key = Key(
                selector: try reader.string(), kind: try reader.u8(), publicKey: try reader.blob(),
                secret: try Sealed(from: &reader), created: WallTime(milliseconds: 0))
            key.isNext = try reader.bool()
            key.isVouched = try reader.bool()
            key.hasFitted = try reader.bool()
            key.record = try reader.tag("record")
            (key.created, key.since) = (try Self.time(&reader), try Self.time(&reader))
            self.keys.append(key)
        }
        for _ in 0..<(try reader.count(atMost: Self.keysMax)) {
            self.retired.append(
                Retired(selector: try reader.string(), since: try Self.time(&reader)))
        }
        if !account.isEmpty { self.dmarc = try reader.tag("record") }
        if reader.remaining > 0 { self.returnRecord = try reader.tag("record") }
        guard reader.remaining > 0 else { return }
        self.provenance = try reader.tag("provenance")
        self.declaredDigest = try reader.blob(atMost: 32)
        self.isDeclaredVerified = try reader.bool()
    }

    private static func time(_ reader: inout ByteReader) throws(CodecError) -> WallTime {
        let milliseconds = try reader.u64()
        guard milliseconds < 1 << 60 else { throw .outOfRange("time") }
        return WallTime(milliseconds: Int64(milliseconds))
    }
}

/// The domains and the adoption records as of one entry. Any thread may read it.
package struct StoredKeys: Sendable {
    package let domains: ResidentRows<SigningDomain>
    private let accounts: ResidentRows<AccountRow>
    /// The operator has no domain.
    package let isEmpty: Bool
    private let adoptions: ResidentRows<AdoptedObject>

    package init(_ tables: borrowing TableSet) {
        self.domains = tables.rows(SigningDomain.self, at: .zero)
        self.accounts = tables.rows(AccountRow.self, at: .zero)
        self.isEmpty = self.domains.first(1).first?.account != ""
        self.adoptions = tables.rows(AdoptedObject.self, at: .zero)
    }

    /// Without `account`, the operator's row.
    package subscript(domain: String, account account: String = "") -> SigningDomain? {
        self.domains[SigningDomain.key(domain, account: account)]
    }

    package func hasDomains(_ account: String) -> Bool {
        self.domains.first(1, after: RowKey(account)).first?.account == account
    }

    package func account(named name: String) -> AccountRow? { self.accounts[RowKey(name)] }

    /// See DKIM/KeyOrigin.swift.
    package func record(named name: String) -> AdoptedObject? {
        self.adoptions[AdoptedObject.key(.domain, name)]
    }
}
