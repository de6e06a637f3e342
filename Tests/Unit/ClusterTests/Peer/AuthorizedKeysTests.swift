import Primitives
import Spool
import Testing

@testable import Cluster
@testable import MailQueue
@testable import PeerProtocol
@testable import QueueModel

@Suite("Which keys are members'")
struct AuthorizedKeysTests {
    private static func key(_ number: UInt8) -> AuthorizedKeys.OwnKey {
        AuthorizedKeys.OwnKey(fingerprint: [number], secret: [number, number])
    }

    private static func view(_ name: NodeName, _ desired: DesiredState = .none) -> MemberView {
        MemberView(
            name: name, desired: desired, isDraining: false, incarnation: nil, disks: [],
            retired: desired == .removed ? [Incarnation(raw: 9)] : [], host: "", port: 0)
    }

    private static func hello(_ name: NodeName, _ pass: Hello.Pass?) -> Hello {
        var hello = Hello(
            cluster: ClusterID(raw: 1), node: name, incarnation: Incarnation(raw: 5), boot: 1,
            durableIndex: 0, durableTerm: 0)
        hello.pass = pass
        return hello
    }

    private let own = Self.key(1)
    /// The table of node a, with the members a and b. It has written its pass at index 10.
    private var authorized = AuthorizedKeys(
        own: Holder(node: "a", incarnation: Incarnation(raw: 1)),
        keys: [MemberKey(node: "a"), MemberKey(node: "b", fingerprint: [2])],
        views: [Self.view("a"), Self.view("b")])

    init() throws { try self.update(at: 10) }

    private mutating func update(at index: UInt64) throws {
        let row = try #require(self.authorized.ownUpdate(self.own, earlier: [], applied: index))
        (self.authorized.keys[0], self.authorized.passes) = (row.key, [row.pass])
    }

    /// - Parameter table: that of the peer, from which it takes its pass.
    private func admits(_ name: NodeName, _ key: UInt8, knowing table: AuthorizedKeys? = nil)
        -> Bool
    {
        let hello = Self.hello(name, table?.pass(for: "a", Self.key(key)))
        return self.authorized.admits(hello, fingerprint: [key], self.own, acceptsRevoked: false)
    }

    @Test func `links and secrets are for the recorded key of a name`() {
        #expect(self.admits("b", 2) && self.authorized.isMember("b", fingerprint: [2]))
        #expect(!self.admits("b", 3) && !self.authorized.isMember("b", fingerprint: [3]))
        #expect(!self.admits("c", 2) && !self.authorized.isMember("c", fingerprint: [2]))
    }

    @Test mutating func `without recorded keys, all certificates link and members get secrets`() {
        self.authorized.keys = []
        #expect(self.admits("c", 3) && !self.authorized.isMember("c", fingerprint: [3]))
        #expect(self.authorized.isMember("b", fingerprint: [3]))
    }

    @Test mutating func `a removal revokes the key, but not that of a later join`() {
        self.authorized.views[1] = Self.view("b", .removed)
        #expect(!self.admits("b", 2) && !self.authorized.isMember("b", fingerprint: [2]))
        self.authorized.keys[1] = self.authorized.enrolling("b", fingerprint: [2])
        #expect(self.admits("b", 2) && self.authorized.isMember("b", fingerprint: [2]))
        self.authorized.views[1].retired.append(Incarnation(raw: 11))
        #expect(!self.admits("b", 2))
    }

    @Test mutating func `a pass gives a link to a follower, and never a secret`() {
        #expect(self.admits("d", 4, knowing: self.authorized))
        #expect(!self.authorized.isMember("d", fingerprint: [4]))
        self.authorized.isLeader = true
        #expect(!self.admits("d", 4, knowing: self.authorized))
    }

    @Test func `a pass is of no use with another key`() {
        let hello = Self.hello("d", self.authorized.pass(for: "a", Self.key(4)))
        #expect(!self.authorized.admits(hello, fingerprint: [5], self.own, acceptsRevoked: false))
    }

    @Test mutating func `a removal ends the old pass, and a later one is known in advance`() throws
    {
        let before = self.authorized
        #expect(before.ownUpdate(self.own, earlier: [], applied: 11) == nil)
        self.authorized.keys.removeLast()
        try self.update(at: 20)
        let after = self.authorized
        #expect(!self.admits("b", 2, knowing: before) && self.admits("d", 4, knowing: after))
        self.authorized = before
        #expect(self.admits("d", 4, knowing: after))
    }

    @Test mutating func `a machine that came and went unseen ends the pass too`() {
        self.authorized.views.append(Self.view("d", .removed))
        #expect(self.authorized.ownUpdate(self.own, earlier: [], applied: 20)?.pass.number == 20)
    }

    @Test mutating func `a new disk judges nobody by the tables that it replays`() throws {
        self.authorized.own.incarnation = Incarnation(raw: 2)
        #expect(self.admits("d", 4))
        try self.update(at: 20)
        #expect(!self.admits("d", 4))
    }

    @Test mutating func `a node replaces only its own key, unless it is alone`() {
        let new = Self.key(7)
        #expect(self.authorized.ownUpdate(new, earlier: [], applied: 20) == nil)
        #expect(self.authorized.ownUpdate(new, earlier: [[1]], applied: 20)?.key.fingerprint == [7])
        self.authorized.views.removeLast()
        #expect(self.authorized.ownUpdate(new, earlier: [], applied: 20)?.key.fingerprint == [7])
    }

    @Test func `a hello carries its pass`() throws {
        let hello = Self.hello("b", self.authorized.pass(for: "a", Self.key(2)))
        #expect(hello.pass != nil)
        var writer = ByteWriter()
        hello.encode(into: &writer)
        var reader = ByteReader(writer.bytes)
        #expect(try Hello(from: &reader) == hello)
    }
}
