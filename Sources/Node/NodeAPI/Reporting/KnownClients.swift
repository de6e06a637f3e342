// KnownClients.swift - the clients that have relayed through this node lately.
//
// Format    Docs/Internals/Formats.md has it, as the file `clients`.
// Never     decides who may relay. It only tells whose refusals the status counts.
// See       IntakeCounts.

import Primitives

struct KnownClients: Sendable {
    static let countMax = 8192
    /// A client is no stranger for this long after its last accepted message.
    static let knownSeconds = 86_400
    /// The same for the address of a client that signs in, which strangers may share.
    static let sharedAddressSeconds = 120
    /// The saved time of a client's last message may be too early by this much.
    static let saveSeconds = 3600
    private static let format: UInt8 = 1

    /// Times are in seconds of a monotonic clock.
    private(set) var entries: [OfferingClient: (at: Int, until: Int, account: String)] = [:]
    /// Something is worth saving.
    var hasNews = false

    init() {}

    mutating func add(_ client: OfferingClient, account: String, at now: Int) {
        // The busy clients are known again at once.
        if self.entries.count + 2 > Self.countMax { self.entries.removeAll(keepingCapacity: true) }
        let until = now + Self.knownSeconds
        let before = self.entries.updateValue((now, until, account), forKey: client)?.until ?? 0
        if before / Self.saveSeconds != until / Self.saveSeconds { self.hasNews = true }
        let span = client.name == "" ? Self.knownSeconds : Self.sharedAddressSeconds
        self.entries[client.unnamed] = (now, now + span, "")
    }

    mutating func add(older: Self) { self.entries.merge(older.entries) { new, _ in new } }

    func bytes(at now: Int, wallSeconds: Int) -> [UInt8] {
        var out = ByteWriter()
        out.u8(Self.format)
        for (client, last) in self.entries where now < last.until {
            out.varint(max(0, wallSeconds - (now - last.at)))
            out.varint(last.until - last.at)
            out.string(client.method.rawValue)
            out.string(client.address?.description ?? "")
            out.string(last.account)
            out.u8(client.name == nil ? 0 : 1)
            if let name = client.name { out.string(name) }
        }
        return out.bytes
    }

    /// Another format has no clients.
    init(bytes: [UInt8], at now: Int, wallSeconds: Int) throws(CodecError) {
        var reader = ByteReader(bytes)
        guard try reader.u8() == Self.format else { return }
        while reader.remaining > 0, self.entries.count < Self.countMax {
            let age = max(0, wallSeconds - Int(UInt32(clamping: try reader.varint())))
            let span = min(Self.knownSeconds, Int(clamping: try reader.varint()))
            let method = SubmissionMethod(rawValue: try reader.string())
            let address = IPAddress(try reader.string())
            let account = try reader.string()
            let name = try reader.u8() == 0 ? nil : try reader.string()
            guard let method else { continue }
            // That the last process accepted its mail does not show that this one would.
            let at = now - max(age, IntakeTotals.windowSeconds)
            self.entries[OfferingClient(method, address, name: name)] = (
                at, now - age + span, account
            )
        }
    }
}
