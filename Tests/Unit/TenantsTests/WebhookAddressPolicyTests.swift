// WebhookAddressPolicyTests.swift - what an account's webhook may reach. No socket is opened.

import Primitives
import Settings
import Testing

@testable import Tenants

@Suite("The address policy of accounts' webhooks") struct WebhookAddressPolicyTests {
    private func permits(_ text: String, _ policy: WebhookAddressPolicy, isSecure: Bool = true)
        throws
        -> Bool
    {
        policy.permits(try #require(IPAddress(text)), isSecure: isSecure)
    }

    @Test(arguments: [
        "0.0.0.0", "0.1.2.3", "10.0.0.1", "100.64.0.0", "100.127.255.255", "127.0.0.1",
        "168.63.129.16", "169.254.169.254", "172.16.0.0", "172.31.255.255", "192.0.0.192",
        "192.168.0.1", "198.19.0.1", "224.0.0.1", "255.255.255.255", "::", "::1", "::10.0.0.1",
        "::ffff:127.0.0.1", "::ffff:0:10.0.0.1", "64:ff9b::10.0.0.1", "64:ff9b:1::1",
        "2002:a00:1::", "2001::1", "fd00::1", "fe80::1", "fec0::1", "ff02::1",
    ])
    func `an address that is not public is refused`(_ text: String) throws {
        #expect(try !self.permits(text, WebhookAddressPolicy()))
    }

    @Test(arguments: [
        "100.63.255.255", "100.128.0.0", "172.15.255.255", "172.32.0.0", "203.0.113.7",
        "::ffff:203.0.113.7", "64:ff9b::203.0.113.7", "2001:db8::1",
    ])
    func `a public address is permitted for https only`(_ text: String) throws {
        var policy = WebhookAddressPolicy()
        #expect(try self.permits(text, policy) && !self.permits(text, policy, isSecure: false))
        policy.settings.allowsPlainHTTP = true
        #expect(try self.permits(text, policy, isSecure: false))
    }

    @Test func `deny wins over allow, and the machine's own address is not public`() throws {
        var policy = WebhookAddressPolicy(own: [try #require(IPAddress("203.0.113.9"))])
        policy.settings.allow = [try #require(AddressRange("10.0.0.0/8"))]
        policy.settings.deny = [try #require(AddressRange("10.1.0.0/16"))]
        #expect(try self.permits("10.0.0.1", policy, isSecure: false))
        for text in ["10.1.0.1", "64:ff9b::10.1.0.1", "203.0.113.9", "192.168.0.1"] {
            #expect(try !self.permits(text, policy))
        }
    }

    @Test(arguments: [
        "2130706433", "0x7f000001", "0X7F.1", "127.1", "0177.0.0.1", "127.0.0.1.", "0",
        "localhost", "a.LOCALHOST", "[::ffff:7f00:1]", "[fe80::1%25eth0]", "a.example@127.0.0.1",
    ])
    func `other spellings are refused at once`(_ host: String) {
        let objection = WebURL("https://\(host)/").map { WebhookAddressPolicy().objection(to: $0) }
        #expect(objection != .some(nil))
    }
}
