// WebhookAddressPolicy.swift - decides which addresses an account's webhook may connect to.
//
// Customers choose their webhooks' URLs, but the requests come from inside the operator's network.
// Without a check, a customer could reach internal services (server-side request forgery). The
// operator's `deny` list applies first, and then the `allow` list. Any other address must be a
// public unicast address that is not this machine's, and needs HTTPS unless plain HTTP is allowed.
// A NAT64 address is checked as the IPv4 address that it contains.
//
// `objection` rejects a URL that no DNS answer could make acceptable. `permits` checks each
// resolved address just before the client connects to exactly that address, so the DNS cannot
// change in between. For example, if a customer later points the webhook's host name at 10.0.0.5,
// no connection is made. The error omits that address, which may be the operator's secret.
//
// Standard  RFC 6890 and IANA's registries of special addresses; RFC 6052 §2.1 (NAT64).

import Primitives
import Settings

struct WebhookAddressPolicy: Sendable {
    /// The reserved ranges include multicast, broadcast, and clouds' internal service addresses.
    private static let reserved = Self.ranges(
        "0.0.0.0/8 10.0.0.0/8 100.64.0.0/10 127.0.0.0/8 168.63.129.16 169.254.0.0/16 172.16.0.0/12 "
            + "192.0.0.0/24 192.88.99.0/24 192.168.0.0/16 198.18.0.0/15 224.0.0.0/3 "
            // These ranges cover Teredo and 6to4, which tunnel to any IPv4 address.
            + "2001::/23 2002::/16")
    private static let unicast = Self.ranges("0.0.0.0/0 2000::/3")
    private static let nat64 = Self.ranges("64:ff9b::/96")

    var settings = Settings.AccountWebhooks()
    /// These are this machine's addresses, which no firewall protects from its own requests.
    var own: [IPAddress] = []

    private static func ranges(_ text: String) -> [AddressRange] {
        text.split(separator: " ").map { word in
            guard let range = AddressRange(word) else { unreachable("\(word) is a range") }
            return range
        }
    }

    func permits(_ address: IPAddress, isSecure: Bool) -> Bool {
        func isIn(_ ranges: [AddressRange]) -> Bool { ranges.contains { $0.contains(address) } }
        if isIn(self.settings.deny) { return false }
        if isIn(Self.nat64) {
            let inner = IPAddress(v4: UInt32(truncatingIfNeeded: address.low))
            return self.permits(inner, isSecure: isSecure)
        }
        if isIn(self.settings.allow) { return true }
        return (isSecure || self.settings.allowsPlainHTTP) && isIn(Self.unicast)
            && !isIn(Self.reserved) && !self.own.contains(address)
    }

    /// Returns the reason why the URL is forbidden whatever the DNS says, or nil if there is none.
    func objection(to url: WebURL) -> String? {
        let host = url.server.host
        if let address = IPAddress(host) {
            return self.permits(address, isSecure: url.isSecure) ? nil : self.refusal(of: url)
        }
        // Other programs read 2130706433, 0x7f.1 and 127.1 as addresses.
        let last = host.split(separator: ".").last ?? ""
        if last.allSatisfy(\.isNumber) || last.hasPrefix("0x") {
            return "\(host) is neither a name nor an address in the usual form"
        }
        if last == "localhost", !self.permits(IPAddress(v4: 0x7F00_0001), isSecure: url.isSecure) {
            return self.refusal(of: url)
        }
        let mayBePlain = self.settings.allowsPlainHTTP || !self.settings.allow.isEmpty
        return url.isSecure || mayBePlain ? nil : self.refusal(of: url)
    }

    /// Returns the error text. It omits the resolved address, which may be the operator's secret.
    func refusal(of url: WebURL) -> String {
        url.isSecure || self.settings.allowsPlainHTTP
            ? "\(url.server.host) has no public address, and the operator has not allowed it"
            : "the operator has not allowed plain http to \(url.server.host); use https and a "
                + "public address"
    }
}
