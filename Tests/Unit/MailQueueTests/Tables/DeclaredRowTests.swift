import Primitives
import QueueModel
import Tables
import Testing

@Suite("The rows of declared keys and domains") struct DeclaredRowTests {
    private let entry = EntryStamp(index: 1, time: .zero)
    private let now = WallTime(milliseconds: 1)

    private func key(_ provenance: Provenance) -> APIKey {
        var key = APIKey(
            id: "PH", name: "app", role: "send", hash: [1], secret: nil, createdAt: self.now,
            createdBy: "root", lifetime: nil, account: "shop")
        key.provenance = provenance
        return key
    }

    @Test(arguments: [Provenance.command, .declared, .undeclared], [false, true])
    func `a declared key stays forever, whatever row its revocation has read`(
        read: Provenance, leavesAccount: Bool
    ) throws {
        let revoked = self.key(read).revoked(at: self.now, leavingAccount: leavesAccount)
        let row = try #require(revoked.stored(over: self.key(.declared), in: self.entry))
        #expect(row.state(at: self.now) == .revoked)
        #expect(row.expiry == nil && row.evictionOrder == nil)
        #expect(self.key(.declared).stored(over: row, in: self.entry) == nil)
    }

    @Test func `declaring a revoked key only makes its row permanent`() throws {
        let revoked = self.key(.command).revoked(at: self.now)
        let old = try #require(revoked.stored(over: self.key(.command), in: self.entry))
        #expect(old.expiry != nil)
        let row = try #require(self.key(.declared).stored(over: old, in: self.entry))
        #expect(row.state(at: self.now) == .revoked && row.expiry == nil)
    }

    @Test(arguments: [Provenance.command, .declared, .undeclared], ["", "shop"])
    func `the provenance is stored`(provenance: Provenance, account: String) throws {
        let key = self.key(provenance)
        #expect(try APIKey(key: key.key, value: key.value) == key)
        var domain = SigningDomain("shop.example", account: account)
        domain.provenance = provenance
        if provenance != .command { domain.declaredDigest = [1, 2] }
        #expect(try SigningDomain(key: domain.key, value: domain.value) == domain)
    }
}
