import NodeAPI
import OpenSSL
import Primitives
import SMTP
import Settings
import Synchronization
import Testing

@testable import Reception

private final class FakeDirectory: UserDirectory {
    var hasAccounts: Bool { false }
    func key(_ id: String) -> SignInKey? { nil }
    func isOfKey(_ text: String) -> Bool { false }
    func noteUse(ofKey id: String) {}
    func stream(of name: String) -> StreamMark? { nil }
    func verifier(ofKey id: String) -> StoredPassword { .none }

    let passwords = Mutex<[String: StoredPassword]>([:])
    let adopted = Mutex<Set<String>>([])

    var isEmpty: Bool { self.passwords.withLock { $0.isEmpty } }
    var allowsScram: Bool { true }
    var anyHash: String? { nil }
    func sampleHash(_ choice: UInt64) -> String? { nil }
    func password(of name: String) -> StoredPassword {
        self.passwords.withLock { $0[name] ?? .none }
    }
    func users(namedLike name: String) -> [String] {
        self.passwords.withLock { $0.keys.filter { $0.lowercased() == name.lowercased() } }
    }
    func isAdopted(_ name: String) -> Bool { self.adopted.withLock { $0.contains(name) } }
    func readBarrier(_ answer: @escaping @Sendable (Bool) -> Void) { answer(true) }
}

@Suite("Sign-in: a file over the cluster's users") struct SignInPolicyTests {
    private let cluster = FakeDirectory()

    private func policy(_ text: String?) throws -> SignInPolicy {
        SignInPolicy(Settings(), users: try text.map { try UserFile($0) }, cluster: self.cluster)
    }

    @Test func `a name in other capitals finds its user, unless it could mean two`() throws {
        let policy = try self.policy("ann:one\nBob:two\nBOB:three\ncy:four\n")
        self.cluster.passwords.withLock { $0 = ["Cy": .hash("five"), "dee": .hash("six")] }
        let found = ["ANN", "Bob", "bob", "cy", "CY", "Dee"].map { policy.credential(of: $0) }
        #expect(found.map(\.hash) == ["one", "two", nil, "four", nil, "six"])
        #expect(found[0].name == "ann" && found[2].objection == "unknown user")
        #expect(policy.credential(of: "PHG7V2AFYC6SCAN4V24Z").objection.contains("revoked"))
        let counted = ["ANN", "Bob", "BOB", "Eve"].map { policy.credential(of: $0).countedName }
        #expect(counted == ["ann", "Bob", "BOB", "eve"])
    }

    @Test func `the first user of the cluster brings AUTH, with SCRAM`() throws {
        let policy = try self.policy(nil)
        #expect(!policy.hasUsers)
        self.cluster.passwords.withLock { $0["ann"] = .hash("new") }
        #expect(policy.hasUsers && policy.authOffer.mechanisms.contains("SCRAM-SHA-256"))
    }

    @Test func `unknown names take as long as the users do, each name always the same`() throws {
        let hashes = ["04", "12"].map { "$2y$\($0)$" + String(repeating: "e", count: 53) }
        let file = "cut:$6$salt$x\nann:\(hashes[0])\nbob:\(hashes[1])\n"
        func standIns() throws -> [String?] {
            let policy = try self.policy(file)
            return (0..<64).map { policy.credential(of: "nobody\($0)").standIn }
        }
        #expect(Set(try standIns()) == [hashes[0], hashes[1]])
        #expect(try standIns() == standIns())
    }

    @Test func `a file's user wins until it is adopted, and then never returns`() throws {
        let policy = try self.policy("ann:old\n")
        self.cluster.passwords.withLock { $0["ann"] = .hash("new") }
        #expect(policy.credential(of: "ann").hash == "old" && policy.authOffer == .passwords)
        self.cluster.adopted.withLock { $0 = ["ann"] }
        #expect(policy.credential(of: "ann").hash == "new" && policy.authOffer != .passwords)
        self.cluster.passwords.withLock { $0 = [:] }
        #expect(policy.credential(of: "ann").stored == .none)
    }

    @Test func `a session ends with a change in the cluster, not with one of a file`() throws {
        let session = try self.policy("ann:old\n").credential(of: "ann")
        let reloaded = try self.policy("ann:other\n")
        #expect(!reloaded.revokes(session))
        self.cluster.passwords.withLock { $0["ann"] = .hash("old") }
        self.cluster.adopted.withLock { $0 = ["ann"] }
        #expect(!reloaded.revokes(session))
        for stored in [StoredPassword.hash("new"), .sealed, .none] {
            self.cluster.passwords.withLock { $0["ann"] = stored }
            #expect(reloaded.revokes(session))
        }
    }

    @Test func `a hash that cannot be opened is a temporary failure`() throws {
        self.cluster.passwords.withLock { $0["ann"] = .sealed }
        var scram = try #require(ScramExchange(Array("n,,n=ann,r=x".utf8)))
        let decision = Authenticator().begin(
            &scram, against: try self.policy(nil).credential(of: "ann"), from: .init(v4: 1),
            at: .zero)
        #expect(decision == .unavailable)
    }
}
