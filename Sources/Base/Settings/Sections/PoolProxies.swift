// PoolProxies.swift - the SOCKS5 proxies of a `[[pool]]`: their keys and their checks.
//
// Standard  RFC 1928 §3 (port 1080), RFC 1929 §2 (lengths of user and password).

import Primitives

extension Settings {
    package struct Proxy: Hashable, Sendable, CustomStringConvertible {
        package static let credentialBytesMax = 255

        package var endpoint: Endpoint
        /// Empty: the proxy asks for no password.
        package var user = ""
        package var password = ""

        package init(_ endpoint: Endpoint, user: String = "", password: String = "") {
            (self.endpoint, self.user, self.password) = (endpoint, user, password)
        }

        package var description: String { "socks5://\(self.endpoint)" }
    }
}

extension Settings.Pool {
    /// Each proxy, with the address that providers see.
    package var proxied: [(address: String, proxy: Settings.Proxy)] {
        let addresses =
            self.addresses.isEmpty
            ? self.proxies.map { IPAddress($0.host)?.description ?? $0.host } : self.addresses
        return zip(addresses, self.proxies).map {
            ($0, Settings.Proxy($1, user: self.proxyUser, password: self.proxyPassword))
        }
    }

    /// The addresses that providers see, each once.
    package var publicAddresses: [String] {
        return self.proxies.isEmpty
            ? self.addresses : self.proxied.map(\.address).withoutDuplicates
    }
}

extension Catalogue {
    static var proxyKeys: [Key<Settings.Pool>] {
        [
            Key(
                "proxies",
                .list(of: Self.proxy, limit: Settings.Pool.addressesMax, name: "list of URLs"),
                \.proxies,
                "SOCKS5 proxies through which all of the pool's mail is sent, so that any node "
                    + "can use any address. `addresses` then lists each proxy's public address, "
                    + "in the same order."),
            Key(
                "proxy_user", .plain("name", like: "\"relay\""), \.proxyUser,
                "The user name for the proxies. Leave it empty if they do not require "
                    + "authentication."),
            Key(
                "proxy_password", .plain("text", like: "\"…\""), \.proxyPassword,
                "The password for the proxies. Prefer proxy_password_file."
            ).secret,
            Key(
                "proxy_password_file", .file, \.proxyPasswordFile,
                "A file whose first line is the password. Leading and trailing spaces are "
                    + "ignored."),
        ]
    }

    private static var proxy: Kind<Endpoint> {
        let url = Kind<Endpoint>.text(
            "URL", like: "\"socks5://10.0.9.1:1080\"", rule: "socks5:// with a host",
            { text in
                guard text.lowercased().hasPrefix("socks5://") else { return nil }
                let server = text.dropFirst(9).dropLast(text.hasSuffix("/") ? 1 : 0)
                return Syntax.endpoint(server, defaultPort: 1080).flatMap { $0.port > 0 ? $0 : nil }
            }, print: { Settings.Proxy($0).description })
        return Kind(
            name: url.name,
            parse: { node throws(ValueFault) in
                // URLs are shown in the status and the log, and the usual fault would quote this.
                if case .text(let text) = node, text.contains("@") {
                    throw ValueFault(
                        what: "a proxy's URL has a user or password",
                        remedy: "move them to proxy_user and proxy_password_file")
                }
                return try url.parse(node)
            }, print: url.print)
    }
}

extension Check {
    mutating func proxies(of pool: inout Settings.Pool, _ path: String) {
        self.proxyCredentials(of: &pool, path)
        guard !pool.proxies.isEmpty else { return }
        if pool.addresses.isEmpty {
            guard let named = pool.proxies.first(where: { IPAddress($0.host) == nil }) else {
                return self.duplicates(pool.proxies.map(\.description), "\(path).proxies")
            }
            return self.fault(
                "\(path).proxies", "the public address of the proxy \(named.host) is not known",
                "add addresses, with one for each proxy")
        }
        guard pool.addresses.count == pool.proxies.count else {
            return self.fault(
                "\(path).addresses",
                "the pool has \(pool.proxies.count) in proxies and \(pool.addresses.count) in "
                    + "addresses", "give the public address of each proxy, in the same order")
        }
        var seen: Set<String> = []
        for (address, proxy) in pool.proxied
        where !seen.insert("\(proxy) \(address.contains(":"))").inserted {
            self.fault(
                "\(path).proxies", "\(proxy) is named twice for one family of addresses",
                "give each public address a proxy or a port of its own")
        }
    }

    private mutating func proxyCredentials(of pool: inout Settings.Pool, _ path: String) {
        let hasPassword = !pool.proxyPassword.isEmpty || !pool.proxyPasswordFile.isEmpty
        let (file, user) = ("\(path).proxy_password_file", "\(path).proxy_user")
        if !pool.proxyPasswordFile.isEmpty {
            if !pool.proxyPassword.isEmpty {
                self.fault(
                    file, "proxy_password and proxy_password_file both given",
                    "keep proxy_password_file")
            } else if let secret = self.secret(pool.proxyPasswordFile, file) {
                pool.proxyPassword = secret
            }
        }
        let password = pool.proxyPasswordFile.isEmpty ? "\(path).proxy_password" : file
        if pool.proxyUser.isEmpty {
            guard hasPassword else { return }
            self.fault(password, "a password without proxy_user", "add proxy_user, or remove it")
        } else if !hasPassword {
            self.fault(user, "proxy_user without password", "add proxy_password_file")
        } else if pool.proxies.isEmpty, !self.faulty.contains("\(path).proxies") {
            self.fault(user, "proxy_user without proxies", "add proxies, or remove it")
        }
        let limit = Settings.Proxy.credentialBytesMax
        for (key, text) in [(user, pool.proxyUser), (password, pool.proxyPassword)]
        where text.utf8.count > limit {
            self.fault(key, "SOCKS5 allows \(limit) bytes for a user or password", "shorten it")
        }
    }
}

extension Warnings {
    mutating func proxies(of pool: Settings.Pool, _ path: String) {
        guard pool.addresses.isEmpty,
            let hidden = pool.proxies.compactMap({ IPAddress($0.host) }).first(where: { address in
                address.isLoopback || address.isPrivate
            })
        else { return }
        self.warn(
            "\(path).proxies",
            "\(hidden) counts as the proxy's public address, so its EHLO name may be wrong",
            "add addresses, with the address that providers see for each proxy")
    }
}
