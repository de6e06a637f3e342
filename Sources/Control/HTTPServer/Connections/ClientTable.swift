// ClientTable.swift - divides connections and upload memory among HTTP clients.
//
// Takes     what each connection does, and the time.
// Gives     the connections to close so that another client gets room.
// Rule      a client that is idle or slow keeps what it has until another one needs it. So a slow
//           line is no fault, and a health check or an operator always gets in.
// Rule      of what cannot be taken back, an account gets at most as much as it leaves free.
// Never     closes a connection while the node works on its request.
// See       Docs/Guides/HowItWorks.md#guarantees; ClientTableTests.

import Primitives

enum ClientLimit {
    /// All request bodies together may use this much memory, unless two messages of the largest
    /// size need more.
    static let uploadBytes = 256 << 20
    /// A body up to this size is always taken: an operator's command, or a short message.
    static let smallBodyBytes = 64 << 10
    /// An upload is slow once it has fallen `uploadLag` behind this speed.
    static let uploadBytesPerSecond = 64 << 10
    static let uploadLag = Duration.seconds(10)
    /// One account's requests at once, other than those that send mail.
    static let queriesPerAccount = 32
}

struct ClientTable<ID: Hashable> {
    enum Action: Equatable {
        /// The table has forgotten these connections already.
        case proceed(closing: [ID])
        case refuse
    }

    private struct Connection {
        var network: IPAddress?
        /// The account of the last request that brought an account's key.
        var account: String?
        /// Greater for the connection that was active later.
        var turn: UInt64
        var isServed = false
    }

    private struct Upload {
        var bytes = 0
        var slowAt: Instant
        let account: String?
    }

    /// Lasts until its handler has ended and its answer has left the memory.
    private struct Query {
        let account: String
        var isRunning = true
    }

    private var connectionsMax: Int
    private var connectionsPerClient = Int.max
    private var uploadBytesMax = ClientLimit.uploadBytes
    private var connections: [ID: Connection] = [:]
    /// An upload may outlive its connection: the request holds the memory.
    private var uploads: [ID: Upload] = [:]
    private var queries: [ID: Query] = [:]
    private var networks = Tally<IPAddress>()
    private var uploadBytes = Tally<String>(), served = Tally<String>(), asking = Tally<String>()
    private var turn: UInt64 = 0

    init(connectionsMax: Int) { self.connectionsMax = connectionsMax }

    var count: Int { self.connections.count }

    mutating func allow(messageBytes: Int, uploadBytes: Int = ClientLimit.uploadBytes) {
        self.uploadBytesMax = max(uploadBytes, 2 * messageBytes)
    }

    mutating func allow(connections: Int, perClient: Int) {
        (self.connectionsMax, self.connectionsPerClient) = (connections, perClient)
    }

    /// Whether requests that take long must be refused. They cannot be closed, so a quarter of the
    /// connections is kept from them.
    func isCrowded(for account: String? = nil) -> Bool {
        let free = self.connectionsMax - self.connectionsMax / 4 - self.served.total
        return free < 0 || self.served[account] > max(1, free)
    }

    /// In a full table, the new connection replaces an idle one; see `idlest`.
    ///
    /// - Parameter address: nil if the limit for one client does not apply.
    mutating func open(_ id: ID, from address: IPAddress?) -> Action {
        guard case .proceed(var closing) = self.makeRoom(for: address) else { return .refuse }
        if closing.isEmpty, self.connections.count >= self.connectionsMax {
            guard let idlest = self.idlest() else { return .refuse }
            self.evict(idlest)
            closing = [idlest]
        }
        self.turn += 1
        self.connections[id] = Connection(network: address?.clientNetwork, turn: self.turn)
        self.networks.add(1, to: address?.clientNetwork)
        return .proceed(closing: closing)
    }

    /// A PROXY header has named the client.
    mutating func move(_ id: ID, to address: IPAddress) -> Action {
        guard let old = self.connections[id] else { return .refuse }
        let action = self.makeRoom(for: address)
        guard action != .refuse else { return action }
        self.networks.add(-1, to: old.network)
        self.networks.add(1, to: address.clientNetwork)
        self.connections[id]?.network = address.clientNetwork
        return action
    }

    /// A request has brought an account's key.
    ///
    /// - Returns: false for a query above the account's limit.
    mutating func begin(on id: ID, by account: String, isQuery: Bool) -> Bool {
        if let old = self.connections[id], old.account != account {
            self.served.add(old.isServed ? -1 : 0, to: old.account)
            self.served.add(old.isServed ? 1 : 0, to: account)
            self.connections[id]?.account = account
        }
        self.endQuery(on: id)
        guard isQuery else { return true }
        guard self.asking[account] < ClientLimit.queriesPerAccount else { return false }
        self.queries[id] = Query(account: account)
        self.asking.add(1, to: account)
        return true
    }

    /// - Parameters:
    ///   - isServed: whether the client waits for the node now, not the node for it.
    ///   - isAnswered: whether all answers have been written, and little of them is buffered.
    mutating func noteActivity(of id: ID, isServed: Bool, isAnswered: Bool = false) {
        guard var connection = self.connections[id] else { return }
        self.served.add((isServed ? 1 : 0) - (connection.isServed ? 1 : 0), to: connection.account)
        self.turn += 1
        (connection.turn, connection.isServed) = (self.turn, isServed)
        self.connections[id] = connection
        if isAnswered, self.queries[id]?.isRunning == false { self.endQuery(on: id) }
    }

    mutating func close(_ id: ID) {
        guard let connection = self.connections.removeValue(forKey: id) else { return }
        if connection.isServed { self.served.add(-1, to: connection.account) }
        self.networks.add(-1, to: connection.network)
        if self.queries[id]?.isRunning == false { self.endQuery(on: id) }
    }

    /// Counts more bytes of a request's body. Slow uploads make room for them if necessary.
    /// Refuses even 0 bytes once the connection is closed.
    mutating func upload(_ bytes: Int, on id: ID, by account: String? = nil, now: Instant) -> Action
    {
        guard self.connections[id] != nil else { return .refuse }
        let latest = now + ClientLimit.uploadLag
        var upload = self.uploads[id] ?? Upload(slowAt: latest, account: account)
        // An account's only upload may have any size.
        let own = self.uploadBytes[upload.account]
        let keptFree = own > upload.bytes ? own + bytes : 0
        upload.bytes += bytes
        let earned = Duration.seconds(bytes) / ClientLimit.uploadBytesPerSecond
        upload.slowAt = min(latest, upload.slowAt + earned)
        var closing: [ID] = []
        let missing = self.uploadBytes.total + bytes + keptFree - self.uploadBytesMax
        if missing > 0, bytes > 0, upload.bytes > ClientLimit.smallBodyBytes {
            guard let slow = self.slowUploads(holding: missing, except: id, now: now) else {
                return .refuse
            }
            for other in slow { self.evict(other) }
            closing = slow
        }
        self.uploads[id] = upload
        self.uploadBytes.add(bytes, to: upload.account)
        return .proceed(closing: closing)
    }

    /// The handler has ended, and no longer holds its body.
    mutating func endRequest(on id: ID) {
        self.endUpload(on: id)
        self.queries[id]?.isRunning = false
        if self.connections[id] == nil { self.endQuery(on: id) }
    }

    mutating func endUpload(on id: ID) {
        guard let upload = self.uploads.removeValue(forKey: id) else { return }
        self.uploadBytes.add(-upload.bytes, to: upload.account)
    }

    private mutating func endQuery(on id: ID) {
        if let query = self.queries.removeValue(forKey: id) {
            self.asking.add(-1, to: query.account)
        }
    }

    private mutating func evict(_ id: ID) {
        self.close(id)
        self.endUpload(on: id)
    }

    /// A client at its limit loses one of its own connections.
    private mutating func makeRoom(for address: IPAddress?) -> Action {
        guard let network = address?.clientNetwork,
            self.networks[network] >= self.connectionsPerClient
        else { return .proceed(closing: []) }
        guard let idlest = self.idlest(of: network) else { return .refuse }
        self.evict(idlest)
        return .proceed(closing: [idlest])
    }

    /// The connection that has been silent longest, of the account that has the most idle ones.
    /// All without an account count as one more, within which the address with the most loses. So
    /// strangers at many addresses do not displace an application's few connections.
    private func idlest(of network: IPAddress? = nil) -> ID? {
        typealias Group = (count: Int, turn: UInt64, id: ID)
        var (strangers, accounts) = ([IPAddress?: Group](), [String: Group]())
        for (id, connection) in self.connections
        where !connection.isServed && (network == nil || connection.network == network) {
            func join(_ group: inout Group) {
                group.count += 1
                if connection.turn < group.turn { (group.turn, group.id) = (connection.turn, id) }
            }
            if let account = connection.account {
                join(&accounts[account, default: (0, .max, id)])
            } else {
                join(&strangers[connection.network, default: (0, .max, id)])
            }
        }
        let isBefore: (Group, Group) -> Bool = { ($1.count, $0.turn) < ($0.count, $1.turn) }
        let account = accounts.values.min(by: isBefore)
        let isStranger = strangers.values.reduce(0) { $0 + $1.count } >= account?.count ?? 0
        return isStranger ? strangers.values.min(by: isBefore)?.id : account?.id
    }

    /// The fewest slow uploads that hold this many bytes; nil if all of them hold less.
    private func slowUploads(holding bytes: Int, except own: ID, now: Instant) -> [ID]? {
        var slow: [(bytes: Int, turn: UInt64, id: ID)] = []
        for (id, upload) in self.uploads where id != own && upload.slowAt < now {
            guard let connection = self.connections[id], !connection.isServed else { continue }
            slow.append((upload.bytes, connection.turn, id))
        }
        var chosen: [ID] = []
        var missing = bytes
        for upload in slow.sorted(by: { ($1.bytes, $0.turn) < ($0.bytes, $1.turn) })
        where missing > 0 {
            chosen.append(upload.id)
            missing -= upload.bytes
        }
        return missing > 0 ? nil : chosen
    }
}

/// A sum, with the part of each owner. What has no owner counts only in the total.
private struct Tally<Owner: Hashable> {
    private(set) var total = 0
    /// Never iterated.
    private var parts: [Owner: Int] = [:]

    subscript(owner: Owner?) -> Int { owner.flatMap { self.parts[$0] } ?? 0 }

    mutating func add(_ amount: Int, to owner: Owner?) {
        self.total += amount
        guard let owner, amount != 0 else { return }
        let part = self[owner] + amount
        self.parts[owner] = part == 0 ? nil : part
    }
}

extension IPAddress {
    /// What counts as one client. One IPv6 host can use a whole /64.
    var clientNetwork: IPAddress { self.isV4 ? self : IPAddress(v6: self.high, 0) }
}
