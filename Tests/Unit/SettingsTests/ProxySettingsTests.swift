import Primitives
import Settings
import Testing

@Suite("Settings of proxies and overflow")
struct ProxySettingsTests {
    private static let pool = "[[pool]]\nname = 'a'\n"
    private static let proxied = pool + "proxies = ['socks5://192.0.2.1']\n"
    private static let user = proxied + "proxy_user = 'u'\n"

    private static func password(bytes: Int) -> String {
        "proxy_password = '\(String(repeating: "x", count: bytes))'\n"
    }

    private static let mistakes: [(String, String)] = [
        (pool + "proxies = ['http://p:3128']", "is not socks5:// with a host"),
        (pool + "proxies = ['socks5://u:xxx@p']", "move them to proxy_user"),
        (pool + "proxies = ['socks5://p.example']", "public address of the proxy p.example"),
        (proxied + "addresses = ['192.0.2.7', '192.0.2.8']", "1 in proxies and 2 in addresses"),
        (
            pool + "proxies = ['socks5://p', 'socks5://p']\naddresses = ['192.0.2.7', '192.0.2.8']",
            "is named twice"
        ),
        (user, "proxy_user without password"),
        (proxied + password(bytes: 3), "a password without proxy_user"),
        (user + password(bytes: 256), "SOCKS5 allows 255 bytes"),
        (proxied + "[[pool]]\nname = 'b'\naddresses = ['192.0.2.1']", "whose proxy differs"),
        (proxied + "overflow = 'b'", "no [[pool]] is named b"),
        (proxied + "overflow = 'a'", "leads back to it"),
    ]

    @Test(arguments: Self.mistakes)
    func `a fault names its cause, and no password`(text: String, words: String) {
        let found = faults(good(text))
        #expect(found.count == 1 && found[0].contains(words), "\(found)")
        #expect(!found.joined().contains("xxx"))
    }

    @Test func `a proxy gives its address, and its description has no password`() throws {
        let own = try SettingsParser.parse(good(Self.user + Self.password(bytes: 255)), path: "f")
        #expect(own.pools[0].publicAddresses == ["192.0.2.1"])
        #expect(own.pools[0].proxied[0].proxy.description == "socks5://192.0.2.1:1080")
    }

    @Test func `a private address is unlikely to be the public one`() throws {
        let text = good(Self.pool + "proxies = ['socks5://10.0.9.1:1080']")
        let warnings = try SettingsParser.parse(text, path: "f").warnings
        #expect(warnings.contains { $0.what.contains("counts as the proxy's public address") })
    }
}
